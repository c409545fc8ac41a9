"""What is particular to Python. The scenarios in services/tests/e2e/scenarios cover what all SDKs share."""

import asyncio
import ctypes
import os
import signal
import sys
import threading
import time

import pydantic
import pytest

from queenmq import AsyncQueen, GiveUp, InvalidInputError, run_all


@pytest.fixture
def async_queen():
    return AsyncQueen(os.environ["QUEEN_SERVER"])


def dead_letters(queen, name):
    return queen.request("GET", "/api/v1/dlq", query={"queue": name})["messages"]


def test_a_blocked_event_loop_keeps_its_lease(queen, name):
    async_queen = AsyncQueen(os.environ["QUEEN_SERVER"], token=lambda: asyncio.sleep(0, "needs the loop"))
    queen.push(name, 1)
    seen = []

    async def block(message):
        time.sleep(7)  # noqa: ASYNC251
        seen.append((message.attempt, message.cancelled.is_set()))
        consumer.stop()

    consumer = async_queen.consume(name, block, lease_seconds=6)
    asyncio.run(consumer.run())
    assert seen == [(1, False)]
    assert queen.request("GET", f"/api/v1/pop/queue/{name}") is None


@pytest.mark.parametrize(("jobs", "seconds", "partitions"), [(2, 3, 1), (5, 1, 1), (5, 1, 5)])
def test_jobs_that_hold_the_gil_for_longer_than_a_lease_come_to_an_end(queen, name, jobs, seconds, partitions):
    queen.push_many(name, [{"data": n, "partition": n % partitions} for n in range(jobs)])
    runs = []

    def handle(message):
        runs.append(message.data)
        if len(runs) <= 4 * jobs:
            ctypes.PyDLL(None).sleep(seconds)

    with queen.consume(name, handle, group="g", lease_seconds=2):
        assert queen.wait_for(name, "g", timeout=120) == "completed"
    assert len(runs) <= 4 * jobs


@pytest.mark.parametrize("stubborn", [False, True])
def test_a_retry_waits_for_the_thread_of_a_cancelled_handler(queen, async_queen, name, caplog, stubborn):
    queen.push(name, 1)
    events, release = [], threading.Event()

    def work(message):
        message.cancelled.wait(60)
        release.wait(60 if stubborn else 0.3)
        events.append("thread ended")

    async def handle(message):
        if message.attempt == 1:
            await asyncio.to_thread(work, message)
        events.append("retried")
        release.set()
        consumer.stop()

    consumer = async_queen.consume(name, handle, handler_timeout=3, backoff=0)
    asyncio.run(asyncio.wait_for(consumer.run(), 60))
    assert events == (["retried", "thread ended"] if stubborn else ["thread ended", "retried"])
    assert ("is left running" in caplog.text) == stubborn


def test_a_wait_for_the_event_loop_is_no_timeout(queen, async_queen, name):
    queen.configure(name, retry_limit=0)
    queen.push_many(name, [{"data": n, "partition": n} for n in range(30)])
    seen = []

    async def block(message):
        time.sleep(0.2)  # noqa: ASYNC251
        seen.append(message.data)
        if len(seen) == 30:
            consumer.stop()

    consumer = async_queen.consume(name, block, handler_timeout=4)
    asyncio.run(asyncio.wait_for(consumer.run(), 60))
    assert not dead_letters(queen, name)


def test_an_async_token_outlives_a_second_event_loop(name):
    queen = AsyncQueen(os.environ["QUEEN_SERVER"], token=lambda: asyncio.sleep(0, "needs a loop"))

    async def main():
        got = asyncio.Queue()
        async with queen.consume(name, got.put):
            for n in range(2):
                await asyncio.to_thread(asyncio.run, queen.push(name, n))
                assert (await asyncio.wait_for(got.get(), 50)).data == n

    asyncio.run(main())


def test_handlers_use_no_more_threads_than_the_concurrency(queen, name, eventually):
    queen.push_many(name, [{"data": n, "partition": n} for n in range(300)])
    threads, together = [], threading.Barrier(3)

    def handle(_):
        threads.append(threading.current_thread())
        together.wait(60)

    with queen.consume(name, handle, concurrency=3):
        eventually(lambda: len(threads) == 300)
    assert len(set(threads)) == 3
    eventually(lambda: not any(thread.is_alive() for thread in threads))


def test_pydantic_validates(queen, name, receive, caplog):
    class Order(pydantic.BaseModel):
        id: int

    queen.push_many(name, [{"data": {"id": "seven"}}, {"data": Order(id=7)}])
    assert receive(name, validate=Order)[0].data == Order(id=7)
    assert "valid integer" in dead_letters(queen, name)[0]["errorMessage"]
    assert "has become a dead letter" in caplog.text


@pytest.mark.skipif(sys.version_info < (3, 11), reason="needs TaskGroup")
def test_give_up_works_from_a_task_group(queen, async_queen, name):
    async def give_up():
        raise GiveUp("no")

    async def handle(_):
        consumer.stop()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(give_up())

    queen.push(name, 1)
    consumer = async_queen.consume(name, handle)
    asyncio.run(consumer.run())
    assert [letter["errorMessage"] for letter in dead_letters(queen, name)] == ["GiveUp: no"]


def test_an_error_of_one_consumer_ends_all(queen, name):
    consumer = queen.consume(name, print)
    with pytest.raises(InvalidInputError, match="255"):
        run_all(consumer, queen.consume("x" * 256, print))
    assert not consumer.running


def test_the_applications_signal_handler_still_runs_and_may_call_stop(queen, name):
    queen.push(name, 1)
    calls = []

    def own(*_):
        calls.append(consumer.stop(wait=False))

    before = signal.signal(signal.SIGTERM, own)
    try:
        consumer = queen.consume(name, lambda _: os.kill(os.getpid(), signal.SIGTERM))
        consumer.run()
        assert calls == [None]
        assert signal.getsignal(signal.SIGTERM) is own
    finally:
        signal.signal(signal.SIGTERM, before)


@pytest.mark.parametrize("loop_ends", [False, True])
def test_cancelling_run_uses_no_retry(queen, async_queen, name, receive, loop_ends):
    queen.configure(name, retry_limit=0)
    queen.push_many(name, [{"data": 0}, {"data": 1}])

    async def main():
        began, release = asyncio.Event(), asyncio.Event()
        running = asyncio.create_task(async_queen.consume(name, lambda _: began.set() or release.wait()).run())
        await began.wait()
        if not loop_ends:
            running.cancel()
            await asyncio.sleep(0.01)
            release.set()
            await asyncio.wait([running])

    asyncio.run(main())
    # The end of the loop cancels the handler too. Otherwise it finishes.
    assert receive(name)[0].data == (0 if loop_ends else 1)


def test_the_loop_may_end_between_two_calls(queen, async_queen, name, receive):
    queen.configure(name, retry_limit=0)
    queen.push_many(name, [{"data": n} for n in range(100)])

    async def main():
        began = asyncio.Event()
        running = asyncio.create_task(async_queen.consume(name, lambda _: began.set()).run())
        await began.wait()
        assert not running.done()

    asyncio.run(main())
    assert 0 < receive(name)[0].data < 100
    assert not dead_letters(queen, name)


def test_a_stop_with_a_timeout_does_not_wait_for_a_hung_thread(queen, name, caplog):
    queen.push(name, 1)
    began, release = threading.Event(), threading.Event()
    with queen.consume(name, lambda _: began.set() or release.wait()) as consumer:
        assert began.wait(60)
        assert consumer.running
        consumer.stop(timeout=0)
    assert "is left running" in caplog.text
    release.set()
