"""Recognizes transaction control in the application's SQL. It never tells a read from a write."""
import re
from enum import Enum, auto
from typing import Any, NamedTuple


class Kind(Enum):
    STATEMENT = auto()  # It is anything else, and may write.
    BEGIN = auto()  # It includes SET TRANSACTION, which must precede an assertion's snapshot.
    SETTING = auto()  # It takes no snapshot, so SET TRANSACTION or LOCK may still follow.
    LOCK = auto()  # It must precede the snapshot too.
    ROLE = auto()  # The new role may lack the privilege to assert.
    SAVEPOINT = auto()
    RELEASE = auto()
    ROLLBACK_TO = auto()
    COMMIT = auto()
    ROLLBACK = auto()
    PIPELINE = auto()  # psycopg begins a pipeline, whose statements follow.


class Control(NamedTuple):
    kind: Kind  # A mixed text has the kind of its first statement.
    savepoint: object = None
    is_mixed: bool = False  # It has several statements, of which one controls the transaction.


STATEMENT, COMMIT, ROLLBACK = Control(Kind.STATEMENT), Control(Kind.COMMIT), Control(Kind.ROLLBACK)
NAME = r'\s*(?P<name>"(?:[^"]|"")*"|[\w$]+)'
PATTERNS = [(kind, re.compile(pattern, re.I)) for kind, pattern in (
    (Kind.STATEMENT, r"SET\s+CONSTRAINTS\b"),  # It runs triggers.
    (Kind.LOCK, r"(LOCK|(COMMIT|ROLLBACK)\s+PREPARED)\b"),  # The latter need no BEGIN.
    (Kind.BEGIN, r"(BEGIN|START|SET\s+TRANSACTION)\b"),
    (Kind.ROLE, r"SET\s+((LOCAL|SESSION)\s+)?(ROLE|SESSION\s+AUTHORIZATION)\b"),
    (Kind.SETTING, r"(SET|RESET|SHOW)\b"),
    (Kind.SAVEPOINT, rf"SAVEPOINT\b{NAME}"),
    (Kind.RELEASE, rf"RELEASE\b(\s+SAVEPOINT\b)?{NAME}"),
    (Kind.ROLLBACK_TO, rf"ROLLBACK\s+(\w+\s+)?TO\b(\s+SAVEPOINT\b)?{NAME}"),
    (Kind.COMMIT, r"(COMMIT|END)\b"),
    (Kind.ROLLBACK, r"(ROLLBACK|ABORT)\b"))]
MAY_BE_MIXED = Kind.STATEMENT, Kind.SETTING, Kind.LOCK, Kind.ROLE
ORDINARY = re.compile(r"\s*(SELECT|INSERT|UPDATE|DELETE|WITH)\b", re.I)
TOKEN = re.compile(r"""(?P<comment>--[^\r\n]*|/\*) | ; | "[^"]*" | (?P<literal>'[^']*'
                       | (?<![\w$])(?:[Ee]'(?:[^'\\]|\\.|'')*' | (?P<tag>\$\w*\$).*?(?P=tag)))""",
                   re.S | re.X)
# Libraries such as django-pghistory put this before each statement. It calls no other function.
SET_CONFIG = re.compile(r"SELECT(\s+set_config\([^()]*\),?)+", re.I)
OF_SAVEPOINT = Kind.SAVEPOINT, Kind.RELEASE, Kind.ROLLBACK_TO
COMMENT_MARK = re.compile(r"/\*|\*/")
FUNCTION_BODY = re.compile(r"CREATE\b.*\bBEGIN\s+ATOMIC\b(?!\s+END\b)", re.I | re.S)


def text_of(query: Any, db: Any) -> str:
    """Takes a query in any form of psycopg 2 or 3. A template's values are left out."""
    if isinstance(query, bytes):
        return str(query, "latin1")
    if hasattr(query, "interpolations"):
        return " ? ".join(query.strings)
    return str(query.as_string(db) if hasattr(query, "as_string") else query)


def statements_in(text: str) -> list[str]:
    """Returns the statements without their comments and literals."""
    statements: list[list[str]] = [[]]
    at = 0
    while token := TOKEN.search(text, at):
        statements[-1].append(text[at:token.start()])
        at, depth = token.end(), int(token[0] == "/*")
        while depth and (mark := COMMENT_MARK.search(text, at)):  # Comments nest.
            at, depth = mark.end(), depth + (1 if mark[0] == "/*" else -1)
        if token[0] == ";":
            statements.append([])
        else:
            statements[-1].append(" " if token["comment"] or token["literal"] else token[0])
    statements[-1].append(text[at:])
    return [one for parts in statements if (one := "".join(parts).strip())]


def control_of(statement: str) -> Control:
    for kind, pattern in PATTERNS:
        if found := pattern.match(statement):
            name = found.groupdict().get("name", "")
            return Control(kind, name[1:-1] if name.startswith('"') else name.lower())
    return STATEMENT


def controls_in(query: Any, db: Any) -> list[Control]:
    """Returns one for each statement of the query."""
    if isinstance(query, Control):
        return [query]
    if ";" not in (text := text_of(query, db)) and ORDINARY.match(text):
        return [STATEMENT]
    controls, in_body = [], False
    for statement in statements_in(text):
        if in_body:
            in_body = statement.upper() != "END"
        else:
            controls.append(control_of(statement))
            in_body = bool(FUNCTION_BODY.match(statement))
    return controls


def is_single_query(query: Any, db: Any) -> bool:
    """Whether it is one SELECT, INSERT, UPDATE, DELETE or WITH, without a parameter such as $1. If
    that lacked its value, the extended protocol would report another error than the simple one."""
    if ";" not in (text := text_of(query, db)) and "$" not in text and ORDINARY.match(text):
        return True
    first, *others = statements_in(text) or [""]
    return not others and bool(ORDINARY.match(first)) and not re.search(r"\$\d", first)


def classify(query: Any, db: Any) -> Control:
    if len(controls := controls_in(query, db)) == 1:
        return controls[0]
    if controls and controls[-1].kind in OF_SAVEPOINT and all(
            map(SET_CONFIG.fullmatch, statements_in(text_of(query, db))[:-1])):
        return controls[-1]
    kinds = {one.kind for one in controls}
    if not kinds.issubset(MAY_BE_MIXED):
        return Control(controls[0].kind, is_mixed=True)
    return Control(next((kind for kind in (Kind.STATEMENT, Kind.ROLE, Kind.LOCK) if kind in kinds),
                        Kind.SETTING))
