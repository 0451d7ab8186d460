"""Read, increment, write under a record lock: any number of processes lose no update.

    counter.py TIMES CONNINFO
"""
import sys
import uuid

import psycopg

LOCK = ("counters", "hits", str(uuid.uuid4()))  # scope, key, this process as a holder
# FOR SHARE locks nothing here. It keeps pgpool-II from reading on a standby that lags.
READ = """WITH on_primary AS (SELECT n FROM counter WHERE name = 'hits')
          SELECT * FROM on_primary FOR SHARE"""


def increment(connection):
    grant, = connection.execute("SELECT fence.delegation_grant(%s, %s, %s, 30000, 30000)", LOCK).fetchone()
    held = (*LOCK, grant["token"])
    n, = connection.execute(READ).fetchone()
    # However long it pauses here: if anybody else had the key since the grant, the token is refused.
    with connection.transaction():
        connection.execute("SELECT fence.delegation_assert(%s, %s, %s, %s)", held)
        connection.execute("UPDATE counter SET n = %s WHERE name = 'hits'", (n + 1,))
        connection.execute("SELECT fence.delegation_release(%s, %s, %s, %s)", held)  # with the commit


def main(times, conninfo):
    done = 0
    with psycopg.connect(conninfo, autocommit=True) as connection:
        while done < times:
            try:
                increment(connection)
                done += 1
            except psycopg.Error as error:
                if error.sqlstate != "ZF008":
                    raise  # also a lost connection: then nobody knows whether it has counted
                print("lost the lock: nothing was stored", flush=True)
    print("counted", done)


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2])
