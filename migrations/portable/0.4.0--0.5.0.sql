\ir ../../sql/pg/admin/note-objects.sql
\changes fence-0.4.0.sql ../../sql/portable/definitions.sql
\ir ../../sql/portable/finish.sql
