"""What calls take: the model as SQL reaches it, with whatever arguments."""
import re

from conformance import minted
from conformance.differential.lease_model import Leases
from conformance.differential.model import MAX, Model, Refused, demand
from conformance.differential.tables import TABLES, Tables

UUID = re.compile(r"(\{)?((?:[0-9a-f]{4}-?){7}[0-9a-f]{4})(?(1)\})")
VIEWS = ("oplog_metadata", "oplog_entries", "oplog_status", "fenced_values", "fence_namespaces",
         "fence_protected", "fence_protected_settings", "fence_leases", "fence_candidates",
         "fence_history", *TABLES)
OWNER = ["name", "key", "epoch", "writer"]
# The kinds of a call's arguments (KINDS), then what it is: a read; a question of ownership,
# which needs an epoch in every mode; alone, a transaction of its own; a statement about rows.
CALLS = {
    "oplog_metadata_upsert": (OWNER, "owner"),
    "try_oplog_metadata_upsert": (OWNER, "owner"),
    "oplog_metadata_upsert_many": (["name", "claims", "writer"], "owner"),
    "fence_acquire": (["name", "key", "lease", "wait"], ""),
    "try_fence_acquire": (["name", "key", "lease", "wait"], ""),
    "fence_lock": (["name", "key", "term", "wait"], ""),
    "try_fence_lock": (["name", "key", "term"], ""),
    "fence_renew": (OWNER + ["lease"], "owner"),
    "fence_release": (OWNER, "owner"),
    "fence_campaign": (["name", "key", "writer", "term", "label"], "owner"),
    "fence_once": (["name", "key", "writer", "tick", "bound", "term", "label"], "owner"),
    "fence_finish": (OWNER + ["run", "steps"], "owner"),
    "fence_resign": (["name", "key", "writer"], "owner"),
    "fence_renew_many": (["owners", "lease"], ""),
    "fence_depose": (["name", "key", "bound"], ""),
    "fenced_append": (OWNER + ["number", "bytes"], ""),
    "fenced_append_text": (OWNER + ["number", "utf8"], ""),
    "insert_fenced_append": ([], ""),
    "fenced_append_many": (OWNER + ["idxs", "payloads", "last"], ""),
    "fenced_append_new": (OWNER + ["idxs", "payloads", "last"], ""),
    "fence_check": (OWNER, "owner"),
    "fenced_drop_prefix": (OWNER + ["number"], ""),
    "fenced_delete": (OWNER, ""),
    "fenced_put": (OWNER + ["name", "bytes"], ""),
    "fenced_put_text": (OWNER + ["name", "utf8"], ""),
    "fenced_remove": (OWNER + ["name"], ""),
    "fenced_publish": (OWNER + ["name", "key", "number"], "alone"),
    "fence_namespace_set": (["name", "mode", "flag", "any"], "alone"),
    "fence_purge": (["name", "number"], "alone"),
    "fence_sweep": (["name", "number", "text", "flag"], "alone"),
    "fence_reset": (["name", "key", "number"], "alone"),
    "fence_assert": (OWNER, "owner"),
    "fence_assert_many": (["name", "keys", "epoch", "writer"], "owner"),
    "fence_assert_keys": (["name", "array", "epoch", "writer"], "owner"),
    "fence_protect": (["any", "name", "columns", "constant"], ""),
    "fence_protect_columns": (["any", "owned", "any"], ""),
    "fence_protect_mode": (["any", "any"], ""),
    "fence_override": (["any"], ""),
    "fence_unprotect": (["any"], ""),
    **{f"row_{word}": ([], "rows") for word in ("insert", "ignore", "upsert", "replace", "update",
                                                "update_replace", "delete")},
    "oplog_read": (["name", "key", "bound", "bound", "bound"], "read"),
    "oplog_trimmed": (["name", "key"], "read"),
    "oplog_keys": (["name", "text", "text", "bound"], "read"),
    **{view: ([], "read") for view in VIEWS},
}


def is_text(value, least=1, most=255):
    return isinstance(value, str) and least <= len(value.encode()) <= most and "\0" not in value


def is_key(value, least=1):
    return is_text(value, least, 1024)


def is_keys(value):
    return isinstance(value, list) and all(is_key(one) for one in value)


def is_number(value, least=0):
    return isinstance(value, int) and least <= value <= MAX


def is_list(value, fits, name=lambda item: item):
    return (isinstance(value, list) and all(fits(item) for item in value)
            and len({name(item) for item in value}) == len(value))


KINDS = {
    "name": is_text, "number": is_number, "any": lambda _: True, "writer": lambda _: True,
    "text": lambda value: value is None or is_key(value, 0),
    "key": is_key, "keys": is_keys, "array": is_keys,
    "lease": lambda value: value == 0 or is_number(value, 100) and value <= 86400000,
    "term": lambda value: is_number(value, 100) and value <= 86400000,
    "label": lambda value: value is None or is_text(value, 0),
    "tick": lambda value: value is not None,  # the model has no clock, and so no intervals
    "run": lambda value: re.fullmatch(r"-?\d+/", value or ""),
    "steps": lambda value: value in (None, "", "failed"),
    "owners": lambda value: isinstance(value, list),
    "wait": lambda value: is_number(value) and value <= 86400000,
    "utf8": lambda value: isinstance(value, bytes),
    "bound": lambda value: value is None or is_number(value),
    "epoch": lambda value: value is None or is_number(value),
    "last": lambda value: value is None or is_number(value, -1),
    "bytes": lambda value: isinstance(value, bytes),
    "mode": lambda value: value in ("required", "unfenced", "optional"),
    "flag": lambda value: isinstance(value, bool),
    "constant": lambda value: value is None or is_key(value),
    "columns": lambda value: is_list(value, is_text),
    "owned": lambda value: value is None or is_list(value, is_text),
    "idxs": lambda value: is_list(value, is_number),
    "payloads": lambda value: isinstance(value, list),
    "claims": lambda value: is_list(value, lambda one: is_key(one["key"])
                                    and is_number(one["epoch"]), lambda one: one["key"]),
}


def fingerprint(writer):
    found = UUID.fullmatch(writer.lower()) if isinstance(writer, str) else None
    demand(found)
    return minted.fingerprint(found[2])


def listed_owner(element):
    """(where, epoch, fingerprint) of an element of fence_renew_many's array."""
    demand(isinstance(element, dict))
    namespace, key, epoch = (element.get(name) for name in ("namespace", "key", "epoch"))
    if type(key) is int and -MAX - 1 <= key <= MAX:
        key = str(key)
    if isinstance(epoch, str) and epoch.isdigit() or type(epoch) is float and epoch.is_integer():
        epoch = int(epoch)
    demand(is_text(namespace) and is_key(key) and type(epoch) is int and is_number(epoch))
    return (namespace, key), epoch, fingerprint(element.get("writer"))


class Contract(Leases, Tables, Model):
    def call(self, name, *given):
        """A refused call leaves nothing behind; a doomed transaction refuses all that act."""
        is_a = CALLS[name][1]
        demand(not self.doomed or is_a in ("read", "rows"), "ZF009",
               **getattr(self.doomed, "detail", {}))
        self.tried_rows = self.tried_rows or is_a == "rows"
        before = self.now
        try:
            result = getattr(self, name)(*self.identify(name, list(given)))
        except Refused:
            self.now = before
            raise
        if not self.stack:
            self.finish()
        return result

    def identify(self, name, given):
        """ZF010, then ZF012; the writer's fingerprint takes the writer's place."""
        kinds, is_a = CALLS[name]
        demand(all(KINDS[kind](value) for kind, value in zip(kinds, given)))
        demand("idxs" not in kinds or len(given[4]) == len(given[5]))
        demand(name != "fenced_publish" or given[:2] != given[4:6])
        if name == "fence_renew_many":
            given[0] = [listed_owner(element) for element in given[0]]
        if "writer" in kinds:
            mode, at = self.namespace(given[0]).mode, kinds.index("writer")
            epoch = given[2] if "epoch" in kinds else 0
            if epoch is None and is_a in ("", "alone") and mode != "required":
                given[at] = None  # not looked at
            else:
                given[at] = fingerprint(given[at])
                demand(epoch is not None and mode != "unfenced", "ZF012")
        demand("alone" not in is_a or not self.stack, "ZF012")
        return [tuple(given[:2]), *given[2:]] if kinds[:2] == OWNER[:2] else given

    def insert_fenced_append(self, *rows):
        for row in rows:
            self.fenced_append(*self.identify("fenced_append", list(row)))
