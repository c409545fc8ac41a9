"""Sends and acks in the caller's own PostgreSQL transaction. No driver is a dependency."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, NamedTuple

from ._errors import ForbiddenError, InvalidInputError, LeaseLostError
from ._json import encode
from ._message import Popped
from ._outgoing import Outgoing

# Every parameter is text, which all drivers pass in the same way.
_SEND = """SELECT queen.send(?, ?::jsonb, ?, ?, ?::jsonb,
  COALESCE(clock_timestamp() + ?::bigint * interval '1 millisecond', ?::timestamptz){})::text"""
# The setting names the last ack of this transaction that still stands. If that is not the earlier message in the first
# parameter, the statement does nothing and returns "".
_ACK = """SELECT CASE WHEN ? <> COALESCE(current_setting('queen.last_ack', true), '') THEN ''
  ELSE queen.ack(?::uuid, ?, ?, ?::bigint)::text || set_config('queen.last_ack', ?, true) END"""

_ACCEPTED = (
    "pass the connection of your transaction: one of psycopg, psycopg2 or Django, or a Session or Connection of "
    "SQLAlchemy or SQLModel; not a pool or an engine, and an asynchronous one only to AsyncQueen"
)
_ACCEPTED_ASYNC = (
    "pass the connection of your transaction: one of asyncpg, a psycopg AsyncConnection, or an AsyncSession or open "
    "AsyncConnection of SQLAlchemy or SQLModel; not a pool or an engine, and a synchronous one, such as Django's, "
    "only to Queen"
)
# libpq's states of an open transaction, and of one that has failed.
_IN_TRANSACTION = (2, 3)


class Statement(NamedTuple):
    text: str
    values: list[str | None]

    def written(self, placeholder: str) -> str:
        numbers = iter(range(1, len(self.values) + 1))
        return re.sub(r"\?", lambda _: f"CAST({placeholder.format(next(numbers))} AS text)", self.text)

    def for_sqlalchemy(self) -> Any:
        from sqlalchemy import text

        return text(self.written(":p{}")).bindparams(**{f"p{i}": value for i, value in enumerate(self.values, 1)})


def send(message: Outgoing) -> Statement:
    get = message.members.get
    headers, delay = get("headers") and encode(get("headers")), get("delayMs") and str(get("delayMs"))
    values = [get("queue"), message.payload, get("partition"), get("transactionId"), headers, delay, get("deliverAt")]
    return Statement(_SEND.format("" if get("ordered", True) else ", ordered => false"), values)


def ack(popped: Popped, earlier: Popped | None = None) -> Statement:
    address = [popped["partitionId"], popped["consumerGroup"], popped["leaseId"], str(popped["offset"])]
    return Statement(_ACK, [earlier["id"] if earlier else None, *address, popped["id"]])


def execute(connection: Any, statement: Statement) -> str | None:
    with _translated():
        if _is_async(connection):
            raise InvalidInputError(_ACCEPTED)
        if _is_sqlalchemy(connection):
            # A session may choose another connection for each statement.
            with _bound():
                connection = connection.connection() if hasattr(connection, "get_bind") else connection
            _require_sqlalchemy_transaction(connection)
            return _text(connection.scalar(statement.for_sqlalchemy()))
        if isinstance(getattr(connection, "in_atomic_block", None), bool):
            _require_postgresql(connection.vendor)
            _require(
                connection.in_atomic_block or not connection.get_autocommit(), "use transaction.atomic() for its alias"
            )
        else:
            _require_driver_transaction(connection, _ACCEPTED)
        with connection.cursor() as cursor:
            cursor.execute(statement.written(_placeholder(cursor)), statement.values)
            return _text(cursor.fetchone())


async def execute_async(connection: Any, statement: Statement) -> str | None:
    with _translated():
        if not _is_async(connection):
            raise InvalidInputError(_ACCEPTED_ASYNC)
        if _is_sqlalchemy(connection):
            with _bound():
                connection = await connection.connection() if hasattr(connection, "get_bind") else connection
            if connection.sync_connection is None:
                raise InvalidInputError(_ACCEPTED_ASYNC)
            _require_sqlalchemy_transaction(connection.sync_connection)
            return _text(await connection.scalar(statement.for_sqlalchemy()))
        if _is_asyncpg(connection):
            _require(_has_transaction(connection))
            return _text(await connection.fetchval(statement.written("${}"), *statement.values))
        _require_driver_transaction(connection, _ACCEPTED_ASYNC)
        async with connection.cursor() as cursor:
            await cursor.execute(statement.written(_placeholder(cursor)), statement.values)
            return _text(await cursor.fetchone())


def _require(in_transaction: bool, remedy: str = "") -> None:
    if not in_transaction:
        text = "the connection would commit the statement at once; open a transaction first"
        raise InvalidInputError(f"{text}: {remedy}" if remedy else text)


def _require_postgresql(name: str) -> None:
    if name != "postgresql":
        raise InvalidInputError(f"the connection must be one to Queen's PostgreSQL database, and is one to {name}")


def _require_driver_transaction(connection: Any, accepted: str) -> None:
    """A pool or an engine lacks these. It would run the statement elsewhere, and commit it at once."""
    autocommit = getattr(connection, "autocommit", None)
    if not isinstance(autocommit, bool) or not hasattr(connection, "cursor") or hasattr(connection, "executescript"):
        raise InvalidInputError(accepted)
    _require(not autocommit or _has_transaction(connection))


def _require_sqlalchemy_transaction(connection: Any) -> None:
    _require_postgresql(connection.dialect.name)
    pooled = connection.connection
    # In autocommit mode SQLAlchemy still reports a transaction of its own, so only the driver can tell.
    begins = getattr(pooled.dbapi_connection, "autocommit", None) is False
    _require(begins or _has_transaction(pooled.driver_connection), "do not use the isolation level AUTOCOMMIT")


def _has_transaction(driver: Any) -> bool:
    if _is_asyncpg(driver):
        return driver.is_in_transaction() is True
    return getattr(getattr(driver, "info", None), "transaction_status", None) in _IN_TRANSACTION


@contextmanager
def _bound() -> Iterator[None]:
    from sqlalchemy.exc import UnboundExecutionError

    try:
        yield
    except UnboundExecutionError as error:
        raise InvalidInputError("the session has no single engine; pass the result of its connection()") from error


def _placeholder(cursor: object) -> str:
    """psycopg's raw cursors take PostgreSQL's own placeholders."""
    return "${}" if any(kind.__name__ == "RawCursorMixin" for kind in cursor.__class__.__mro__) else "%s"


def _is_async(connection: object) -> bool:
    # Proxies and instrumented connections are of other classes, so only methods tell what an object is.
    methods = (getattr(connection, name, None) for name in ("execute", "commit", "rollback"))
    return _is_asyncpg(connection) or any(map(inspect.iscoroutinefunction, methods))


def _is_asyncpg(connection: object) -> bool:
    return hasattr(connection, "is_in_transaction") and hasattr(connection, "fetchval")


def _is_sqlalchemy(connection: object) -> bool:
    return hasattr(connection, "begin_nested") and hasattr(connection, "scalar")


def _text(row: Any) -> str | None:
    """The caller's connection may make its rows tuples, dicts or single values."""
    value = row if isinstance(row, str | None) else next(iter(row.values() if isinstance(row, Mapping) else row))
    return None if value is None else str(value)


@contextmanager
def _translated() -> Iterator[None]:
    try:
        yield
    except Exception as error:
        # SQLAlchemy and Django wrap the driver's error.
        orig = getattr(error, "orig", error)
        drivers = (orig, error.__cause__, getattr(orig, "__cause__", None))
        code = next(filter(None, (getattr(e, name, None) for e in drivers for name in ("sqlstate", "pgcode"))), "")
        kind = {"QA001": LeaseLostError, "42501": ForbiddenError}.get(code, InvalidInputError)
        if kind is InvalidInputError and not code.startswith("22"):
            raise
        text = str(drivers[0])
        if kind is ForbiddenError and "grant_application" not in text:
            text += "; queen.grant_application gives a role its rights"
        raise kind(text, code=code) from error
