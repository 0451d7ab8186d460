-- A counter that is changed under its record lock only. To be run once
-- by a superuser, in a database with CREATE EXTENSION fence.

CREATE TABLE counter (name text PRIMARY KEY, n bigint NOT NULL);
INSERT INTO counter VALUES ('hits', 0);
SELECT fence.fence_protect('counter', 'counters', '["name"]', NULL, 'delegation');

CREATE ROLE counting LOGIN;
GRANT SELECT, UPDATE (n) ON counter TO counting;
SELECT fence.fence_grant_writer('counting', 'counters');
-- Holders would revoke each other for ever if they needed longer than this from grant to commit.
ALTER ROLE counting SET fence.recall_grace = 5000;
ALTER ROLE counting SET idle_in_transaction_session_timeout = '1min';
ALTER ROLE counting SET statement_timeout = '5min';
