"""Lets the scenarios of all SDKs drive this one, with `threads` or `asyncio` as the first argument.

services/tests/e2e/scenarios/protocol_test.go describes the lines.
"""

import asyncio
import json
import os
import queue
import signal
import sys
import threading
import uuid
from collections.abc import Callable
from contextlib import AsyncExitStack, ExitStack, suppress
from functools import partial
from typing import Any

import queenmq
from queenmq import AsyncQueen, GiveUp, Message, PushManyError, Queen, RawJson, RetryAfter

Step = dict[str, Any]

SETTINGS = json.loads(sys.argv[2])
INSERT = "INSERT INTO effects (payload) VALUES ({})"
NAMES = {
    queenmq.InvalidInputError: "invalid",
    queenmq.OutcomeUnknownError: "outcome unknown",
    queenmq.UnavailableError: "unavailable",
    queenmq.LeaseLostError: "lease lost",
    queenmq.HandlerTimeoutError: "timed out",
}

WITHOUT_CALL = ("push", "health", "incr", "wait", "timer", "schedule", "job")

consumers: list[Any] = []
inboxes: dict[str, Callable[[Step], object]] = {}
writing = threading.Lock()


def write(**event: object) -> None:
    with writing:
        os.write(1, json.dumps(event).encode() + b"\n")


def describe(result: object) -> str:
    if isinstance(result, PushManyError):
        return describe(result.results)
    if isinstance(result, list):
        return " ".join(map(describe, result))
    if isinstance(result, queenmq.TransactionResult):
        return "response lost" if result.response_lost else "committed"
    if isinstance(result, queenmq.PushResult):
        return result.status
    return next((name for kind, name in NAMES.items() if isinstance(result, kind)), str(result))


def read(push: Callable[[Step], object]) -> None:
    # A thread that waits in sys.stdin would hold its lock at exit.
    with open(0, "rb", closefd=False) as lines:
        for step in map(json.loads, lines):
            inboxes.get(step["id"], push if step["op"] in WITHOUT_CALL else id)(step)
    os._exit(1)


def items_of(step: Step) -> list[Any]:
    return [
        {
            "data": RawJson(i["text"]),
            "partition": i["partition"],
            "ordered": not step.get("unordered"),
            "transaction_id": i.get("transactionId"),
            "headers": i.get("headers"),
        }
        for i in step.get("items", ())
    ]


def options_of(consumer: dict[str, Any]) -> dict[str, Any]:
    options = {
        "group": consumer["group"],
        "concurrency": consumer.get("concurrency"),
        "lease_seconds": consumer.get("leaseSeconds"),
        "backoff": consumer.get("backoffMs", 0) / 1000,
        "handler_timeout": consumer.get("timeoutMs", 0) / 1000,
        "validate": consumer.get("validate") and (lambda data: isinstance(data, int)),
    }
    return {name: value for name, value in options.items() if value}


def add_consumers(queen: Any, handle: Callable[..., object]) -> None:
    limit = SETTINGS.get("workerConcurrency")
    if limit and SETTINGS["consumers"]:
        consumers.append(worker := queen.worker(concurrency=limit))
    for each in SETTINGS["consumers"]:
        arguments = each["queue"], partial(handle, queen, each.get("stubborn"))
        if limit:
            (worker.handle_batch if each.get("batch") else worker.handle)(*arguments, **options_of(each))
        else:
            consumers.append(
                (queen.consume_batch if each.get("batch") else queen.consume)(*arguments, **options_of(each))
            )


def health() -> str:
    return "healthy" if all(consumer.health()["ok"] for consumer in consumers) else "unhealthy"


def announce(given: Message | list[Message], inbox: Callable[[Step], object]) -> tuple[str, Message]:
    messages, call = given if isinstance(given, list) else [given], str(uuid.uuid4())
    names = ("queue", "partition", "ordered", "text", "headers", "group", "offset", "attempt")
    inboxes[call] = inbox
    write(
        id=call,
        kind="call",
        messages=[{n: getattr(m, n) for n in names} | {"transactionId": m.transaction_id} for m in messages],
    )
    return call, messages[-1]


def goes_on(step: Step) -> bool:
    """Raises or returns false for a step that ends its call."""
    reason = step.get("error", "")
    errors = {
        "fail": RuntimeError(reason),
        "panic": BaseException(reason),
        "exit": SystemExit(0),
        "retryAfter": RetryAfter(step.get("delayMs", 0) / 1000, reason),
        "giveUp": GiveUp(reason),
    }
    if step["op"] in errors:
        raise errors[step["op"]]
    return bool(step["op"] != "return")


def report_cancellation(call: str, message: Message) -> None:
    try:
        message.raise_if_cancelled()
    except queenmq.QueenError as error:
        write(id=call, kind="cancelled", result=describe(error))
        raise


def fill(tx: queenmq.Transaction, step: Step, message: Message) -> None:
    tx.ack(message)
    tx.incr_key(step["queue"], "count", forever=True)
    for item in items_of(step):
        tx.push(step["queue"], **item)


def chosen(given: Message | list[Message], step: Step) -> Message:
    return given[-1 - int(step["back"])] if isinstance(given, list) else given


def take(queen: Queen, step: Step, message: Any = None, open_: Any = None) -> None:
    """Takes a step that has a result."""
    ordered = not step.get("unordered")
    try:
        result: object
        if step["op"] == "push":
            items = items_of(step)
            result = queen.push(step["queue"], **items[0]) if len(items) == 1 else queen.push_many(step["queue"], items)
        elif step["op"] == "health":
            result = health()
        elif step["op"] == "incr":
            result = queen.incr_key(step["queue"], "count", forever=True) and "done"
        elif step["op"] == "wait":
            result = queen.wait_for(step["queue"], step["group"], timeout=step["delayMs"] / 1000)
        elif step["op"] == "timer":
            result = queen.set_timer(step["queue"], "k", "timer", delay=0, ordered=ordered) and "done"
        elif step["op"] == "schedule":
            schedule = queen.set_schedule(step["queue"], "k", "schedule", every=1, ordered=ordered)
            result = f"ordered: {schedule.ordered}".lower()
        elif step["op"] == "job":
            pushed = queen.push(queenmq.JobType(step["queue"], str, ordered=ordered), "job")
            result = queen.wait_for(step["queue"], step["group"], message=pushed)
        elif step["op"] == "forward":
            queen.push(step["queue"], RawJson(message.text))
            result = queen.push(step["queue"], message.data)
        elif step["op"] == "transaction":
            with queen.transaction() as tx:
                fill(tx, step, message)
            result = tx.result
        elif step["op"] == "begin":
            import psycopg

            if not hasattr(open_, "connection"):
                open_.connection = psycopg.connect(SETTINGS["database"])
                open_.callback(open_.connection.close)
            open_.connection.execute("SAVEPOINT begun")
            queen.ack_tx(open_.connection, message)
            open_.connection.execute(INSERT.format("%s"), [message.text])
            queen.send_tx(open_.connection, step["queue"], message.data, ordered=message.ordered)
            result = "begun"
        else:
            open_.connection.execute(step.get("sql", "COMMIT"))
            result = "committed"
    except Exception as error:
        result = error
    write(id=step["id"], kind="result", result=describe(result))


def handle(queen: Queen, stubborn: bool, given: Message | list[Message]) -> None:
    inbox: queue.SimpleQueue[Step] = queue.SimpleQueue()
    call, message = announce(given, inbox.put)
    with ExitStack() as open_:
        open_.callback(inboxes.pop, call)
        while True:
            if message.data == "quits" and message.cancelled.is_set():
                return
            if not stubborn and message.data != "quits":
                report_cancellation(call, message)
            with suppress(queue.Empty):
                if not goes_on(step := inbox.get(timeout=0.05)):
                    return
                take(queen, step, chosen(given, step), open_)


async def take_async(queen: AsyncQueen, step: Step, message: Any = None, open_: Any = None) -> None:
    ordered = not step.get("unordered")
    try:
        result: object
        if step["op"] == "push":
            items, name = items_of(step), step["queue"]
            result = await asyncio.gather(*(queen.push(name, **item) for item in items), return_exceptions=True)
        elif step["op"] == "health":
            result = health()
        elif step["op"] == "incr":
            result = await queen.incr_key(step["queue"], "count", forever=True) and "done"
        elif step["op"] == "wait":
            result = await queen.wait_for(step["queue"], step["group"], timeout=step["delayMs"] / 1000)
        elif step["op"] == "timer":
            result = await queen.set_timer(step["queue"], "k", "timer", delay=0, ordered=ordered) and "done"
        elif step["op"] == "schedule":
            schedule = await queen.set_schedule(step["queue"], "k", "schedule", every=1, ordered=ordered)
            result = f"ordered: {schedule.ordered}".lower()
        elif step["op"] == "job":
            pushed = await queen.push(queenmq.JobType(step["queue"], str, ordered=ordered), "job")
            result = await queen.wait_for(step["queue"], step["group"], message=pushed)
        elif step["op"] == "forward":
            await queen.push(step["queue"], RawJson(message.text))
            result = await queen.push_many(step["queue"], [{"data": message.data}])
        elif step["op"] == "transaction":
            async with queen.transaction() as tx:
                fill(tx, step, message)
            result = tx.result
        elif step["op"] == "begin":
            import asyncpg

            if not hasattr(open_, "connection"):
                open_.connection = await asyncpg.connect(SETTINGS["database"])
                open_.push_async_callback(open_.connection.close)
            await open_.connection.execute("BEGIN; SAVEPOINT begun")
            await queen.ack_tx(open_.connection, message)
            await open_.connection.execute(INSERT.format("$1"), message.text)
            await queen.send_tx(open_.connection, step["queue"], message.data, ordered=message.ordered)
            result = "begun"
        else:
            await open_.connection.execute(step.get("sql", "COMMIT"))
            result = "committed"
    except Exception as error:
        result = error
    write(id=step["id"], kind="result", result=describe(result))


async def handle_async(queen: AsyncQueen, stubborn: bool, given: Message | list[Message]) -> None:
    inbox: asyncio.Queue[Step] = asyncio.Queue()
    loop = asyncio.get_running_loop()
    call, message = announce(given, lambda step: loop.call_soon_threadsafe(inbox.put_nowait, step))
    async with AsyncExitStack() as open_:
        open_.callback(inboxes.pop, call)
        while True:
            try:
                step = await inbox.get()
            except asyncio.CancelledError:
                if stubborn and running:
                    continue
                if message.data == "quits":
                    return
                report_cancellation(call, message)
                raise
            if not goes_on(step):
                return
            await take_async(queen, step, chosen(given, step), open_)


def start(push: Callable[[Step], object]) -> None:
    threading.Thread(target=read, args=(push,), daemon=True).start()
    write(kind="ready")


def main() -> None:
    queen = Queen(SETTINGS["urls"], token=SETTINGS["token"], worker_name=SETTINGS.get("workerName") or None)
    add_consumers(queen, handle)
    start(lambda step: threading.Thread(target=take, args=(queen, step), daemon=True).start())
    queenmq.run_all(*consumers) if consumers else signal.pause()


async def main_async() -> None:
    global running

    async def token() -> str:
        return str(SETTINGS["token"])

    queen = AsyncQueen(SETTINGS["urls"], token=token, worker_name=SETTINGS.get("workerName") or None)
    loop = asyncio.get_running_loop()
    add_consumers(queen, handle_async)
    start(lambda step: asyncio.run_coroutine_threadsafe(take_async(queen, step), loop))
    await (asyncio.gather(*(consumer.run() for consumer in consumers)) if consumers else asyncio.Future())
    running = False


running = True
asyncio.run(main_async()) if sys.argv[1] == "asyncio" else main()
