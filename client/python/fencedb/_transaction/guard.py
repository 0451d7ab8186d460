"""What a hook knows of one connection of the application. Each framework has a subclass."""
from __future__ import annotations

from typing import TYPE_CHECKING, Any

from .._connection import statements as sql
from .._connection.postgresql import BROKEN, IDLE
from .._current import scopes
from .._errors import SetupError
from .._runtime import Wait
from .application_drivers import Joined
from .assertion import Assertion, CurrentAssertion
from .block import Block, current_blocks
from .control import Control, classify
from .copies import is_in_foreign_block

if TYPE_CHECKING:
    from .owner_calls import Ownership

READY = 1  # psycopg2's status while it believes that no transaction is open


class Guard:
    """As it stands, it is for a synchronous connection of psycopg 2 or 3."""

    assertion_class: type[Assertion] = CurrentAssertion
    wait: Wait | None = None  # how the connection's caller can wait for its event loop

    def __init__(self, db: Any, require_owner: bool) -> None:
        self.db, self.require_owner = db, require_owner
        self.assertions: dict[Ownership, Assertion] = {}  # of the open transaction
        self.failed_under_owner = False  # perhaps by an assertion, which is then not listed
        self.calls = 0  # guarded calls that are under way, which can be nested
        self.running = 0  # those of them that have reached the application's own statement
        self.commits = self.rollbacks = 0  # that the application has asked for in guarded calls

    def blocks(self) -> list[Block]:
        return current_blocks()

    def lacks_owner(self) -> bool:
        return self.require_owner and not scopes.get()

    def has_owned_transaction(self) -> bool:
        return bool(self.assertions) or self.failed_under_owner

    def is_needed(self) -> bool:
        """Otherwise a call goes straight to the driver."""
        return self.has_owned_transaction() or bool(self.calls or self.blocks()
                                                    or self.lacks_owner() or is_in_foreign_block())

    def classify(self, query: Any) -> Control:
        return classify(query, self.db)

    def status(self) -> int:
        return BROKEN if self.db.closed else int(self.db.info.transaction_status)

    def autocommits(self) -> bool:
        """Whether the driver would send no BEGIN. psycopg2 does not notice a COMMIT in SQL."""
        return bool(self.db.autocommit or getattr(self.db, "status", READY) != READY)

    def never_commits(self) -> bool:
        """Whether the open transaction belongs to a test framework, which will roll it back."""
        return False

    def note_result(self, error: BaseException | None) -> None:
        """For a driver whose `status` cannot tell by itself that a transaction has failed."""

    async def settle(self) -> None:
        """Waits for outstanding replies, so that `status` is up to date."""

    async def run(self, query: sql.Sql, *values: object) -> Any:
        """Past the framework, which would log the writer."""
        return await Joined(self.db).run(query, *values)

    async def begin(self) -> None:
        """An autocommit statement has the server's default isolation level, not the driver's."""
        await self.run(sql.BEGIN)

    async def roll_back(self) -> None:
        self.db.rollback()
        if self.status() != IDLE:  # the driver did not begin it
            await self.run(sql.ROLLBACK)

    def discard(self) -> None:
        """Closes a connection whose transaction could not be rolled back."""
        self.db.close()


def require_names(framework: str, holder: object, *names: str) -> None:
    """For what a hook replaces or reads, although the framework does not promise to keep it."""
    if missing := [name for name in names if not hasattr(holder, name)]:
        raise SetupError(f"follow_owner does not support {framework}, which lacks"
                         f" {', '.join(missing)}; upgrade fencedb, or use owner.assert_on")
