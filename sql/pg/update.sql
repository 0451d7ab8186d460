\echo Use "ALTER EXTENSION fence UPDATE" to load this file. \quit
-- The steps from one release to this version.
DO $update$
BEGIN
\ir admin/begin-upgrade.sql
\steps
\ir admin/end-upgrade.sql
END
$update$;
