\ir ../../sql/pg/admin/note-objects.sql
\changes fence-0.4.0.sql ../../sql/portable/definitions.sql
\ir ../../sql/portable/finish.sql
EXECUTE (SELECT string_agg(format('GRANT %s ON %s TO PUBLIC', p.privilege, p.object), ';')
  FROM fence_internal.public_privileges() AS p);
