import asyncio
import os
import sqlite3
from contextlib import asynccontextmanager, closing

import asyncpg
import psycopg
import psycopg2
import pytest
import sqlalchemy
import sqlmodel
from psycopg.rows import dict_row
from sqlalchemy.ext.asyncio import AsyncSession, async_scoped_session, async_sessionmaker, create_async_engine
from sqlalchemy.orm import Session, scoped_session, sessionmaker
from sqlmodel.ext.asyncio.session import AsyncSession as ModelSession

from queenmq import AsyncQueen, ForbiddenError, InvalidInputError, LeaseLostError, Queen

URL = os.environ["DATABASE_URL"]
ADDRESS = URL.partition("://")[2].partition("?")[0]
SESSIONS = {
    "Session": Session,
    "scoped_session": lambda engine: scoped_session(sessionmaker(engine)),
    "SQLModel": sqlmodel.Session,
    "Connection": lambda engine: engine.connect(),
}
ASYNC_SESSIONS = {
    "AsyncSession": AsyncSession,
    "async_scoped_session": lambda engine: async_scoped_session(async_sessionmaker(engine), asyncio.current_task),
    "AsyncSQLModel": ModelSession,
    "AsyncConnection": lambda engine: engine.connect(),
}
DRIVERS = [
    *("psycopg", "psycopg2", "raw", "proxy", "async_psycopg", "asyncpg"),
    *(f"{kind} {driver}" for kind in SESSIONS for driver in ("psycopg", "psycopg2")),
    *(f"{kind} {driver}" for kind in ASYNC_SESSIONS for driver in ("psycopg", "asyncpg")),
]


class Proxy:
    def __init__(self, target):
        self._target = target

    def __getattr__(self, name):
        return getattr(self._target, name)


@asynccontextmanager
async def transaction(given):
    """Yields a function that calls a method of the matching client with the connection."""
    queen, async_queen = Queen(), AsyncQueen()
    kind, _, driver = given.partition(" ")

    def sync(connection):
        return lambda method, *args, **options: asyncio.sleep(0, getattr(queen, method)(connection, *args, **options))

    def awaited(connection):
        return lambda method, *args, **options: getattr(async_queen, method)(connection, *args, **options)

    if kind in SESSIONS:
        engine = sqlalchemy.create_engine(f"postgresql+{driver}://{ADDRESS}", poolclass=sqlalchemy.NullPool)
        with closing(SESSIONS[kind](engine)) as session:
            yield sync(session)
            session.commit()
    elif kind in ASYNC_SESSIONS:
        engine = create_async_engine(f"postgresql+{driver}://{ADDRESS}", poolclass=sqlalchemy.NullPool)
        session = ASYNC_SESSIONS[kind](engine)
        session = await session if kind == "AsyncConnection" else session
        try:
            yield awaited(session)
            await session.commit()
        finally:
            await session.close()
    elif kind == "async_psycopg":
        async with await psycopg.AsyncConnection.connect(URL) as connection:
            yield awaited(connection)
    elif kind == "asyncpg":
        async with asyncpg.create_pool(URL, min_size=1) as pool, pool.acquire() as connection, connection.transaction():
            yield awaited(connection)
    elif kind == "psycopg2":
        with closing(psycopg2.connect(URL)) as connection, connection:
            yield sync(connection)
    else:
        cursors = psycopg.RawCursor if kind == "raw" else psycopg.Cursor
        with psycopg.connect(URL, row_factory=dict_row, cursor_factory=cursors) as connection:
            yield sync(Proxy(connection) if kind == "proxy" else connection)


@pytest.mark.parametrize("driver", DRIVERS)
def test_sends_and_acks_follow_the_transaction(queen, name, receive, driver):
    payload, calls, sent, later = {"text": "100% :a $1 ?", "n": 2**70}, [], [], []

    async def forward(message):
        calls.append(message)
        async with transaction(driver) as call:
            await call("ack_tx", message)
            later.extend([await call("send_tx", name + "-out", "never", transaction_id="t", delay=3600) for _ in "12"])
            sent.append(await call("send_tx", name + "-out", payload, partition=len(calls), headers={"h": "v"}))
            if len(calls) == 1:
                raise RuntimeError("roll back")
        consumer.stop()

    async def misuse():
        with pytest.raises(LeaseLostError):
            async with transaction(driver) as call:
                await call("ack_tx", calls[0])
        with pytest.raises(InvalidInputError):
            async with transaction(driver) as call:
                await call("send_tx", name, "jsonb has no \0")

    queen.push(name, 1)
    consumer = AsyncQueen(os.environ["QUEEN_SERVER"]).consume(name, forward, backoff=0.01)
    asyncio.run(asyncio.wait_for(consumer.run(), 60))
    asyncio.run(misuse())
    assert [message.attempt for message in calls] == [1, 2]
    assert [each is None for each in later] == [False, True, False, True]
    assert [(m.id, m.partition, m.data, m.headers["h"]) for m in receive(name + "-out")] == [
        (sent[1], "2", payload, "v")
    ]


def test_pools_and_connections_of_the_other_kind_are_rejected():
    async def run():
        async with asyncpg.create_pool(URL, min_size=1) as pool, pool.acquire() as asynchronous:
            with psycopg.connect(URL) as synchronous:
                for wrong in [pool, synchronous, create_async_engine("postgresql+asyncpg://")]:
                    with pytest.raises(InvalidInputError, match="not a pool"):
                        await AsyncQueen().send_tx(wrong, "q", 1)
            with pytest.raises(InvalidInputError, match="open a transaction first"):
                await AsyncQueen().send_tx(asynchronous, "q", 1)
            async with asynchronous.transaction():
                for wrong in [
                    pool,
                    asynchronous,
                    sqlalchemy.create_engine("postgresql+psycopg://"),
                    AsyncSession(),
                    sqlite3.connect(":memory:"),
                ]:
                    with pytest.raises(InvalidInputError, match="not a pool"):
                        Queen().send_tx(wrong, "q", 1)

    asyncio.run(run())


def test_a_connection_in_autocommit_mode_needs_an_open_transaction(name):
    with psycopg.connect(URL, autocommit=True) as connection:
        with pytest.raises(InvalidInputError, match="open a transaction first"):
            Queen().send_tx(connection, name, 1)
        with connection.transaction():
            assert Queen().send_tx(connection, name, 1)


def test_sqlalchemy_in_autocommit_mode_is_rejected(queen, name, receive):
    options = {"isolation_level": "AUTOCOMMIT", "poolclass": sqlalchemy.NullPool}
    for driver in ("psycopg", "psycopg2"):
        engine = sqlalchemy.create_engine(f"postgresql+{driver}://{ADDRESS}", **options)
        with engine.begin() as connection, Session(engine) as session:
            for each, text in [
                (connection, "open a transaction"),
                (session, "AUTOCOMMIT"),
                (engine, "an engine"),
                (Session(), "no single engine"),
            ]:
                with pytest.raises(InvalidInputError, match=text):
                    Queen().send_tx(each, name, 1)

    async def send(driver):
        engine = create_async_engine(f"postgresql+{driver}://{ADDRESS}", **options)
        async with engine.connect() as connection, AsyncSession(engine) as session:
            for each in (connection, session):
                with pytest.raises(InvalidInputError, match="open a transaction first"):
                    await AsyncQueen().send_tx(each, name, 1)

    for driver in ("psycopg", "asyncpg"):
        asyncio.run(send(driver))
    with psycopg.connect(URL) as connection:
        queen.send_tx(connection, name, "first")
    assert receive(name)[0].data == "first"


def test_a_role_without_the_grant_is_told_so(queen, name):
    with psycopg.connect(URL) as connection:
        connection.execute("SET LOCAL ROLE pg_read_all_settings")
        with pytest.raises(ForbiddenError, match="grant_application"):
            queen.send_tx(connection, name, 1)
