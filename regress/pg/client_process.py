"""A client in a process of its own, which tests stop by SIGSTOP and let go on. It runs
the statements that come on its standard input, a line each, and answers with a line: the
first column of the first row, or the SQLSTATE of the error.

Called with a connection string, it is that process; Client starts it."""
import sys

import psycopg
from program import Program


class Client(Program):
    def __init__(self, server, name="client"):
        super().__init__([sys.executable, __file__, server.dsn(application_name=name)], takes_orders=True)
        self.pid = int(self.answer())  # of its server process


def run(connection, sql):
    try:
        found = connection.execute(sql)
        return str(found.fetchone()[0]) if found.description else "done"
    except psycopg.Error as error:
        return error.sqlstate or "no connection"


def main():
    connection = psycopg.connect(sys.argv[1], autocommit=True)
    print(connection.info.backend_pid, flush=True)
    for line in sys.stdin:
        print(run(connection, line), flush=True)


if __name__ == "__main__":
    main()
