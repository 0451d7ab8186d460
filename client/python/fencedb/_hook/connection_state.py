"""What the hook knows of one connection of the application. Each adapter has a subclass."""
import threading
from typing import Any

from .._connection import statements as sql
from .._connection.postgresql import BROKEN, IDLE, INERROR
from .._current import scopes
from .._errors import SetupError
from .._lease.job import Job
from .._runtime import Wait
from .._transaction.application_drivers import Joined
from .._transaction.control import Control, Kind, classify
from .._transaction.ownership import Ownership
from .copies import is_in_foreign_block
from .current_block import Block, current_blocks, current_jobs, refusal_of_skipped_job
from .transaction_state import FencedTransaction, HookedTransaction

READY = 1  # This is psycopg2's status while it believes that no transaction is open.


class HookedConnection:
    """Without a subclass, it serves a synchronous connection of psycopg 2 or 3."""

    transaction_class: type[FencedTransaction] = HookedTransaction
    wait: Wait | None = None  # With this, the connection's caller can wait for its event loop.

    def __init__(self, db: Any, require_owner: bool) -> None:
        self.db, self.require_owner = db, require_owner
        self.first_user: object = threading.current_thread()
        # The open transaction has one entry for each owner that it has asserted.
        self._transactions: dict[Ownership, FencedTransaction] = {}
        # A failed assertion leaves no entry, but its transaction must not seem to commit.
        self._was_aborted_under_owner = False
        self._calls: set[object] = set()  # Calls can be nested.
        self._statements: set[object] = set()  # These have reached the application's statement.

    def transactions(self) -> list[FencedTransaction]:
        return list(self._transactions.values())

    def transaction_of(self, ownership: Ownership) -> FencedTransaction | None:
        return self._transactions.get(ownership)

    def add_transaction(self, transaction: FencedTransaction) -> None:
        self._transactions[transaction.ownership] = transaction

    async def end_transactions(self, ended: list[FencedTransaction]) -> None:
        """It forgets them all first, because ending one may send a release and be interrupted."""
        for one in ended:
            if self.transaction_of(one.ownership) is one:
                del self._transactions[one.ownership]
        for one in ended:
            await one.end()

    def has_owned_transaction(self) -> bool:
        return bool(self._transactions) or self._was_aborted_under_owner

    def note_error_under_owner(self) -> None:
        self._was_aborted_under_owner |= self.status() == INERROR

    def forget_abort(self) -> None:
        self._was_aborted_under_owner = False

    def begin_call(self, call: object, kind: Kind) -> None:
        self._calls.add(call)
        if self._was_aborted_under_owner and (kind in (Kind.ROLLBACK, Kind.ROLLBACK_TO)
                                              or self.status() == IDLE):
            self.forget_abort()

    def begin_statement(self, call: object, kind: Kind) -> None:
        self._statements.add(call)

    def end_statement(self, call: object) -> None:
        self._statements.discard(call)

    def end_call(self, call: object) -> None:
        self.end_statement(call)
        self._calls.discard(call)

    def is_in_call(self) -> bool:
        return bool(self._calls)

    def is_running_statement(self) -> bool:
        return bool(self._statements)

    def lacks_owner(self) -> bool:
        return self.require_owner and not scopes.get()

    def needs_hook(self) -> bool:
        """Otherwise a call goes straight to the driver."""
        return bool(self.has_owned_transaction() or self._calls or self.blocks()
                    or self.lacks_owner() or is_in_foreign_block() or refusal_of_skipped_job())

    # An adapter may override the following methods.

    def blocks(self) -> list[Block]:
        return current_blocks()

    def jobs(self) -> list[Job]:
        """Returns the jobs that hear of its statements' results."""
        return current_jobs()

    def classify(self, query: Any) -> Control:
        return classify(query, self.db)

    def status(self) -> int:
        return BROKEN if self.db.closed else int(self.db.info.transaction_status)

    def autocommits(self) -> bool:
        """Whether the driver would send no BEGIN. psycopg2 does not notice a COMMIT in SQL."""
        return bool(self.db.autocommit or getattr(self.db, "status", READY) != READY)

    def to_pipeline(self, cursor: Any, sender: Any) -> Any:
        """Returns psycopg's connection, if the assertions can travel with the statement that the
        function `sender` is about to send through `cursor`."""
        return None

    def never_commits(self) -> bool:
        """Whether the open transaction belongs to a test framework, which will roll it back."""
        return False

    def note_result(self, error: BaseException | None) -> None:
        """It serves a driver whose `status` cannot tell by itself that a transaction has failed."""

    async def settle(self) -> None:
        """Waits for outstanding replies, so that `status` is up to date."""

    async def run(self, query: sql.Sql, *values: object) -> Any:
        """Sends a statement of the hook's own past the framework, which would log the writer."""
        return await Joined(self.db).run(query, *values)

    async def begin(self) -> None:
        """An autocommit statement has the server's default isolation level, not the driver's."""
        await self.run(sql.BEGIN)

    async def roll_back(self) -> None:
        self.db.rollback()
        if self.status() != IDLE:  # The driver ignores a transaction that it has not begun.
            await self.run(sql.ROLLBACK)

    def discard(self) -> None:
        """Closes a connection whose transaction could not be rolled back."""
        self.db.close()


def require_names(framework: str, holder: object, *names: str) -> None:
    """Checks what a hook replaces or reads, although the framework does not promise to keep it."""
    if missing := [name for name in names if not hasattr(holder, name)]:
        raise SetupError(f"follow_owner does not support {framework}, which lacks"
                         f" {', '.join(missing)}; upgrade fencedb, or use owner.assert_on")
