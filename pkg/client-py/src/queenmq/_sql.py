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
  COALESCE(clock_timestamp() + ?::bigint * interval '1 millisecond', ?::timestamptz))::text"""
# The setting names the last ack of this transaction that still stands. If that is not the earlier message in the first
# parameter, the statement does nothing and returns "".
_ACK = """SELECT CASE WHEN ? <> COALESCE(current_setting('queen.last_ack', true), '') THEN ''
  ELSE queen.ack(?::uuid, ?, ?, ?::bigint)::text || set_config('queen.last_ack', ?, true) END"""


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
    return Statement(_SEND, values)


def ack(popped: Popped, earlier: Popped | None = None) -> Statement:
    address = [popped["partitionId"], popped["consumerGroup"], popped["leaseId"], str(popped["offset"])]
    return Statement(_ACK, [earlier["id"] if earlier else None, *address, popped["id"]])


def execute(connection: Any, statement: Statement) -> str | None:
    _check_open(connection)
    with _translated():
        # A pool or an engine has neither of these. It would run the statement elsewhere, and commit it at once.
        if not _is_async(connection) and _is_sqlalchemy(connection):
            _check_open(_driver_of(connection.connection() if hasattr(connection, "get_bind") else connection))
            return _text(connection.scalar(statement.for_sqlalchemy()))
        if not _is_async(connection) and hasattr(connection, "cursor"):
            with connection.cursor() as cursor:
                cursor.execute(statement.written("%s"), statement.values)
                return _text(cursor.fetchone())
    raise InvalidInputError(
        "pass the connection of your transaction: one of psycopg, or a SQLAlchemy Session or Connection; "
        "not a pool, and an asynchronous one only to AsyncQueen"
    )


async def execute_async(connection: Any, statement: Statement) -> str | None:
    _check_open(connection)
    with _translated():
        if _is_async(connection) and _is_sqlalchemy(connection):
            bound = await connection.connection() if hasattr(connection, "get_bind") else connection
            _check_open(_driver_of(bound.sync_connection))
            return _text(await connection.scalar(statement.for_sqlalchemy()))
        if _is_asyncpg(connection):
            return _text(await connection.fetchval(statement.written("${}"), *statement.values))
        if _is_async(connection) and hasattr(connection, "cursor"):
            async with connection.cursor() as cursor:
                await cursor.execute(statement.written("%s"), statement.values)
                return _text(await cursor.fetchone())
    raise InvalidInputError(
        "pass the connection of your transaction: one of asyncpg, a psycopg AsyncConnection, or a SQLAlchemy "
        "AsyncSession or AsyncConnection; not a pool, and a synchronous one only to Queen"
    )


def _check_open(connection: Any) -> None:
    if _is_asyncpg(connection):
        is_open = connection.is_in_transaction()
    else:
        status = getattr(getattr(connection, "info", None), "transaction_status", 0)
        is_open = getattr(connection, "autocommit", False) is not True or status != 0
    if not is_open:
        raise InvalidInputError("the connection would commit the statement at once; open a transaction first")


def _driver_of(sqlalchemy_connection: Any) -> object:
    return sqlalchemy_connection.connection.dbapi_connection


def _is_async(connection: object) -> bool:
    return _is_asyncpg(connection) or inspect.iscoroutinefunction(getattr(connection, "execute", None))


def _is_asyncpg(connection: object) -> bool:
    return hasattr(connection, "is_in_transaction")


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
        drivers = (getattr(error, "orig", error), error.__cause__)
        code = next(filter(None, (getattr(e, name, None) for e in drivers for name in ("sqlstate", "pgcode"))), "")
        kind = {"QA001": LeaseLostError, "42501": ForbiddenError}.get(code, InvalidInputError)
        if kind is InvalidInputError and not code.startswith("22"):
            raise
        raise kind(str(drivers[0]), code=code) from error
