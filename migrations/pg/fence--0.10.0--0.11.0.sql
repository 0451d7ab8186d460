\echo Use "ALTER EXTENSION fence UPDATE TO '0.11.0'" to load this file. \quit
\ir ../../sql/pg/admin/note-objects.sql
\changes fence--0.10.0.sql ../../sql/pg/install.sql
\ir ../../sql/pg/finish.sql
\ir ../../sql/pg/admin/grant-new-objects.sql
