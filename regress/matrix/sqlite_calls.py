"""The rows of calls.py as SQLite spells them."""
import hashlib
import re

from matrix.calls import ALONE, EPOCH, FALSE, HOLDER, SQLITE, TRUE, table_of

SPELLINGS = {
    r"::\w+": "",
    r"ARRAY\[(.*?)\]": r"json_array(\1)",
    r"jsonb_build_array": "json_array",
    r"count\(r\.\*\)": "count(*)",
    r"lpad\(to_hex\((.*?)\), 16, '0'\)": r"printf('%016x', \1)",
    r"(\d+ \* \$1)": r"(\1)",  # here || binds more tightly than *
}
RESULTS = {TRUE: "1", FALSE: "0", "": "NULL"}
# In bytes: the assertions that a transaction keeps of a repetition, and the number of delegations
# that a connection remembers for each of 4,096 holders.
ASSERTIONS, HOLDERS_COUNT = 320, 100
UNASSERTED = 160  # one of the 128 ZF005 that the refusal log keeps


def md5(value):
    return hashlib.md5(str(value).encode()).hexdigest()


def translated(_, call):
    def spell(sql):
        for pattern, spelling in SPELLINGS.items():
            sql = re.sub(pattern, spelling, sql)
        return sql

    call = call._replace(**call.sqlite)
    if call.sql.startswith(("fence_lock(", "try_fence_lock(")):
        call = call._replace(needs=~ALONE)
    returns = RESULTS.get(call.returns, call.returns.replace('": ', '":').replace("true|", "1|"))
    return call._replace(
        sql=spell(call.sql), each=spell(call.each), returns=returns,
        keeps=ASSERTIONS if call.keeps >= EPOCH else 0,
        caches=(UNASSERTED if call.error == "ZF005"
                else HOLDERS_COUNT if HOLDER in call.sql + call.each else 0))


ON_SQLITE = table_of(SQLITE, translated)
