\echo Use "ALTER EXTENSION fence UPDATE TO '0.3.0'" to load this file. \quit
\ir ../../sql/pg/admin/note-objects.sql
ALTER FUNCTION fence.fence_fingerprint(uuid) PARALLEL SAFE;
\changes fence--0.2.0.sql ../../sql/pg/install.sql
\ir ../../sql/pg/finish.sql
\ir ../../sql/pg/admin/grant-new-objects.sql
