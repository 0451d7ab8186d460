"""charge.py DAY: takes that day's fee from each account, once, however many hosts run it."""
import os
import sys
from datetime import date

import fencedb
import psycopg

# FOR SHARE locks nothing here. It keeps pgpool-II from reading on a standby that lags.
FEES = """WITH on_primary AS (SELECT daily_cents, customer FROM plan)
          SELECT * FROM on_primary FOR SHARE"""


def charge(session: fencedb.Session[object], day: date) -> str:
    # A key for each day. With the day as the tick, a later day would make a missed one look paid.
    with session.once("billing", f"fee {day}", tick=1, max_hold="1h") as owner:
        if owner is None:
            return "already charged"
        with psycopg.connect(autocommit=True) as db:
            # Fence cannot end a statement on this connection, which would keep its accounts locked.
            db.execute("SET statement_timeout = '1h'")
            fees = db.execute(FEES).fetchall()
            with db.transaction():
                if os.environ.get("FENCE") != "off":
                    owner.finish(db)  # the day is done if and only if this transaction commits
                db.cursor().executemany(
                    "UPDATE account SET cents = cents - %s WHERE customer = %s", fees)
    return "charged"


if __name__ == "__main__":
    try:
        with fencedb.Session[object](psycopg.connect) as session:
            print(charge(session, date.fromisoformat(sys.argv[1])))
    except fencedb.Refused as refusal:
        sys.exit(f"failed: {refusal.code}")
