PERFORM set_config('lock_timeout', earlier_timeout, true);
EXCEPTION WHEN lock_not_available THEN
  RAISE 'could not upgrade Fence within the lock timeout of %, because another transaction is using'
        ' one of its views or tables',
    upgrade_timeout USING ERRCODE = '55P03',
    HINT = 'nothing has changed; repeat the upgrade when that transaction, such as a pg_dump, has'
      ' ended';
END;
