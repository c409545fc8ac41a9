import asyncio
import os
from contextlib import asynccontextmanager

import asyncpg
import psycopg
import pytest
import sqlalchemy
from psycopg.rows import dict_row
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session

from queenmq import AsyncQueen, InvalidInputError, LeaseLostError, Queen

URL = os.environ["DATABASE_URL"]
ADDRESS = URL.partition("://")[2].partition("?")[0]


@asynccontextmanager
async def transaction(driver):
    """Yields a function that calls a method of the matching client with the connection."""
    queen, async_queen = Queen(), AsyncQueen()

    def sync(connection):
        return lambda method, *args, **options: asyncio.sleep(0, getattr(queen, method)(connection, *args, **options))

    def awaited(connection):
        return lambda method, *args, **options: getattr(async_queen, method)(connection, *args, **options)

    if driver == "psycopg":
        with psycopg.connect(URL, row_factory=dict_row) as connection:
            yield sync(connection)
    elif driver == "Session":
        engine = sqlalchemy.create_engine(f"postgresql+psycopg://{ADDRESS}", poolclass=sqlalchemy.NullPool)
        with Session(engine) as session, session.begin():
            yield sync(session)
    elif driver == "async psycopg":
        async with await psycopg.AsyncConnection.connect(URL) as connection:
            yield awaited(connection)
    elif driver == "asyncpg":
        async with asyncpg.create_pool(URL, min_size=1) as pool, pool.acquire() as connection, connection.transaction():
            yield awaited(connection)
    else:
        engine = create_async_engine(f"postgresql+asyncpg://{ADDRESS}", poolclass=sqlalchemy.NullPool)
        async with AsyncSession(engine) as session, session.begin():
            yield awaited(session)


@pytest.mark.parametrize("driver", ["psycopg", "Session", "async psycopg", "asyncpg", "AsyncSession"])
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
                for wrong in [pool, asynchronous, sqlalchemy.create_engine("postgresql+psycopg://"), AsyncSession()]:
                    with pytest.raises(InvalidInputError, match="not a pool"):
                        Queen().send_tx(wrong, "q", 1)

    asyncio.run(run())


def test_a_connection_in_autocommit_mode_needs_an_open_transaction(name):
    with psycopg.connect(URL, autocommit=True) as connection:
        with pytest.raises(InvalidInputError, match="open a transaction first"):
            Queen().send_tx(connection, name, 1)
        with connection.transaction():
            assert Queen().send_tx(connection, name, 1)


def test_sqlalchemy_in_autocommit_mode_is_rejected(name):
    options = {"isolation_level": "AUTOCOMMIT", "poolclass": sqlalchemy.NullPool}
    engine = sqlalchemy.create_engine(f"postgresql+psycopg://{ADDRESS}", **options)
    with engine.connect() as connection, Session(engine) as session:
        for each in (connection, session):
            with pytest.raises(InvalidInputError, match="open a transaction first"):
                Queen().send_tx(each, name, 1)

    async def send(driver):
        engine = create_async_engine(f"postgresql+{driver}://{ADDRESS}", **options)
        async with engine.connect() as connection, AsyncSession(engine) as session:
            for each in (connection, session):
                with pytest.raises(InvalidInputError, match="open a transaction first"):
                    await AsyncQueen().send_tx(each, name, 1)

    for driver in ("psycopg", "asyncpg"):
        asyncio.run(send(driver))
