"""See test_sqlite_tools.py: with_apsw.py FILE EXTENSION REFUSED-STATEMENT"""
import contextlib
import sys

import apsw

file, extension, refused = sys.argv[1:]
db = apsw.Connection(file)
db.enableloadextension(True)
db.loadextension(extension)
for swallowed in [], [apsw.AuthError]:
    try:
        with db:
            db.execute("INSERT INTO note VALUES ('refused')")
            with contextlib.suppress(*swallowed):
                db.execute(refused)
    except apsw.AuthError as error:
        print(str(error).removeprefix("AuthError: ")[:5])
    with db:
        db.execute("INSERT INTO note VALUES ('later')")
