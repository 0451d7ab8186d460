-- Run once with psql, as an administrator, in a new PostgreSQL database that has Fence.

-- Runs the migrations and the tests.
CREATE ROLE runs_owner LOGIN CREATEDB;
GRANT CREATE ON SCHEMA public TO runs_owner;
GRANT USAGE ON SCHEMA fence TO runs_owner;
GRANT EXECUTE ON FUNCTION fence.fence_protect, fence.fence_protect_columns, fence.fence_override
  TO runs_owner;

-- Runs the views and the worker, and has no way around the check.
CREATE ROLE runs_app LOGIN;
SELECT fence.fence_grant_writer('runs_app', 'runs');
ALTER DEFAULT PRIVILEGES FOR ROLE runs_owner GRANT SELECT, INSERT, UPDATE ON TABLES TO runs_app;
ALTER DEFAULT PRIVILEGES FOR ROLE runs_owner GRANT USAGE ON SEQUENCES TO runs_app;

-- Django clones this database for the tests, so they need no superuser to install Fence.
CREATE DATABASE test_template TEMPLATE :"DBNAME" OWNER runs_owner;
\connect test_template
SELECT fence.fence_grant_writer('runs_owner', 'runs');
GRANT EXECUTE ON FUNCTION fence.fence_test_reset TO runs_owner;
