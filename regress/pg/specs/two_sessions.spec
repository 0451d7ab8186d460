# Two sessions with the extension see each other's locks.
# marks: quick
setup { SELECT pg_advisory_unlock_all(); }
session a
step a_begin { BEGIN; }
step a_lock { SELECT pg_advisory_xact_lock(1); }
step a_commit { COMMIT; }
session b
step b_lock { SELECT pg_advisory_xact_lock(1); }
permutation a_begin a_lock b_lock a_commit
