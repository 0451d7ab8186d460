\ir tables.sql
\ir ../pg/state/messages.sql
\ir refusals.sql
\ir lineage.sql
\ir locks.sql
\ir ownership.sql
\ir claims.sql
\ir leases.sql
\ir logs.sql
\ir protect.sql
\ir views.sql
\ir admin.sql
\ir retired.sql
\ir lacking.sql
\ir ../pg/admin/traits.sql
\ir ../pg/admin/access.sql
\from_extension
\ir privileges.sql
