-- job_id is not unique, so that a second charge shows with FENCE=off.
CREATE TABLE charge(job_id bigint NOT NULL, customer text NOT NULL);
CREATE INDEX ON charge(job_id);

\set fence on
\getenv fence FENCE
\if :fence
SELECT fence.fence_protect('charge', 'charges', '["job_id"]');
\endif
