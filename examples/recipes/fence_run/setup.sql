CREATE TABLE tick(at timestamptz NOT NULL DEFAULT clock_timestamp(), epoch bigint NOT NULL);
SELECT fence.fence_protect('tick', 'services', key => 'scheduler');

CREATE ROLE scheduler LOGIN;
GRANT INSERT ON tick TO scheduler;
SELECT fence.fence_grant_writer('scheduler', 'services');
ALTER ROLE scheduler SET idle_in_transaction_session_timeout = '1min';
ALTER ROLE scheduler SET statement_timeout = '1min';
