"""Keeps a writer from error trackers and tracers, which record local variables and parameters."""
from uuid import UUID, uuid4


class Hidden:
    __slots__ = ()

    def __repr__(self) -> str:
        return "<secret>"

    # Among a statement's parameters, Sentry would take it for plain text and not call repr.
    __sentry_repr__ = __repr__


class SecretBytes(Hidden, bytes):
    __slots__ = ()


class Secret(Hidden, str):
    """A writer, or text that holds one. Every driver takes it as a str. Wrap the text where it
    arises, before any variable holds it."""

    __slots__ = ()

    def __str__(self) -> str:
        return self

    def encode(self, encoding: str = "utf-8", errors: str = "strict") -> bytes:
        """For the frames of psycopg, which hold the encoded parameters."""
        return SecretBytes(self, encoding, errors)


def new_writer(given: str | UUID | None = None) -> Secret:
    return Secret(given or uuid4())
