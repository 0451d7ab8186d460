"""Holds a page's `fence sweep` line to the keys that its program has left."""
import json
import re
import subprocess

import transcript
import variant
from pgserver import url_of
from program import LONGEST, wait_until

GUIDE = transcript.TOP / "docs/guide/sweeping.md"


def url_for(db):
    """Of a connection of psycopg or sqlite3."""
    if not hasattr(db, "info"):
        return "sqlite:" + db.execute("PRAGMA database_list").fetchall()[0][2]
    return url_of(" ".join(f"{name}={getattr(db.info, name)}"
                           for name in ("host", "port", "user", "dbname")))


def check_sweep(page, namespace, db):
    """As printed, the line spares the keys, which are young. With no age, it removes them all.
    A page without a line of its own gets that of the guide, to which it must link."""
    text = (transcript.TOP / page).read_text(encoding="utf-8")
    if f"fence sweep {namespace} " not in text:
        assert GUIDE.name in text
        text = GUIDE.read_text(encoding="utf-8").replace("sweep wallets", f"sweep {namespace}")
    line, = set(re.findall(rf"fence (sweep {namespace} [^`\n]+)", text))
    command = variant.built("client/fence"), "--json", "--url", url_for(db)

    def keys_after(sweep):
        subprocess.run([*command, *sweep.split()], timeout=LONGEST, check=True)
        status = subprocess.check_output([*command, "status", namespace], timeout=LONGEST)
        return json.loads(status)["keys"]

    assert keys_after(line)
    # The program may not have released its last key yet.
    wait_until(lambda: not keys_after(f"{line} --older-than 0s"), 3 * LONGEST)
