"""Uses the original Queen's client as an application does, and fails at the first wrong result.

Usage: checks.py SCENARIO URL
"""

import asyncio
import sys
from collections.abc import Awaitable, Callable
from datetime import datetime
from typing import Any

from queen import Queen

Message = dict[str, Any]


async def fill(client: Queen, queue: str, count: int, partition: str = "p") -> None:
    await client.queue(queue).partition(partition).push([{"data": {"n": n}} for n in range(count)])


async def pop(client: Queen, queue: str, batch: int = 10, group: str = "g") -> list[Message]:
    """Waits for messages. The client returns none after an error, so that fails here."""
    messages = await client.queue(queue).group(group).batch(batch).pop()
    assert messages, f"no message in {queue}"
    return messages


def numbers(messages: list[Message]) -> list[int]:
    return [message["data"]["n"] for message in messages]


async def producer(client: Queen, queue: str) -> None:
    once = {"transactionId": "once", "traceId": "6f1c1f6e-8d1b-4c53-9d0a-3f2a6c7e5b10", "data": {"n": 0}}
    for status in ("queued", "duplicate"):
        results = await client.queue(queue).partition("p").push(once)
        assert [result["status"] for result in results] == [status], results
    await client.queue(queue).partition("p").buffer({"message_count": 100}).push([{"data": {"n": n}} for n in (1, 2)])
    await client.flush_all_buffers()
    messages = await pop(client, queue)
    assert numbers(messages) == [0, 1, 2], messages
    assert (messages[0]["transactionId"], messages[0]["partition"]) == ("once", "p"), messages[0]


async def consumer(client: Queen, queue: str) -> None:
    seen: dict[str, list[int]] = {"a": [], "b": []}
    for partition in seen:
        await fill(client, queue, 3, partition)

    async def handle(message: Any) -> None:
        earlier = seen[message["partition"]]
        earlier.append(message["data"]["n"])
        await message["trace"]({"traceName": queue, "data": message["data"]})
        if earlier == [0, 1]:
            raise RuntimeError("fails once")

    await client.queue(queue).group("g").each().limit(8).consume(handle)
    assert seen == {"a": [0, 1, 1, 2], "b": [0, 1, 1, 2]}, seen
    traces = await client.admin.get_traces_by_name(queue)
    assert len(traces["traces"]) == 8, traces


async def acks(client: Queen, queue: str) -> None:
    await client.queue(queue).config({"lease_time": 3600, "retry_limit": 1}).create()
    await fill(client, queue, 3)
    batch = await pop(client, queue, batch=2)
    renewed = await client.renew(batch[0])
    assert isinstance(renewed, dict)
    assert datetime.strptime(renewed["newExpiresAt"][:19], "%Y-%m-%dT%H:%M:%S"), renewed
    acked = await client.ack(batch, True, {"group": "g"})
    assert [result["success"] for result in acked["results"]] == [True, True], acked
    for _ in range(2):
        last = await pop(client, queue)
        assert numbers(last) == [2], last
        failed = await client.ack(last[0], False, {"group": "g", "error": "cannot bill"})
        assert failed["success"], failed
    dead = (await client.queue(queue).dlq("g").get())["messages"]
    assert [(letter["data"], letter["errorMessage"]) for letter in dead] == [({"n": 2}, "cannot bill")], dead


async def transactions(client: Queen, queue: str) -> None:
    await fill(client, queue, 2)
    transaction = client.transaction().ack(await pop(client, queue, batch=1), context={"consumer_group": "g"})
    await transaction.queue(queue + "-out").push({"data": {"n": 9}}).commit()
    assert numbers(await pop(client, queue)) == [1]
    assert numbers(await pop(client, queue + "-out")) == [9]


async def administration(client: Queen, queue: str) -> None:
    admin = client.admin
    options = {"ttl": 3600, "retryDelay": 1000, "maxSize": 100, "priority": 5, "retentionEnabled": True}
    stored_options = (await client.queue(queue).config(options).create())["options"]
    assert options.items() <= stored_options.items(), stored_options
    await client.queue(queue).namespace("shop").task("billing").config({"priority": 3}).create()
    await fill(client, queue, 2)
    messages = await client.queue().namespace("shop").task("billing").group("readers").batch(10).pop()
    assert numbers(messages) == [0, 1], messages
    await client.ack(messages, True, {"group": "readers"})
    await admin.seek_consumer_group("readers", queue, {"timestamp": "2000-01-01T00:00:00Z"})
    assert numbers(await pop(client, queue, group="readers")) == [0, 1]

    assert (await admin.health())["status"] == "healthy"
    assert (await admin.get_queue(queue))["namespace"] == "shop"
    assert queue in [listed["name"] for listed in (await admin.list_queues())["queues"]]
    assert len((await admin.list_messages(queue=queue))["messages"]) == 2
    stored = await admin.get_message(messages[0]["partitionId"], messages[0]["transactionId"])
    assert stored["payload"] == {"n": 0}, stored
    assert queue in await admin.get_consumer_group("readers")
    # The client raises an error for any status but 2xx.
    reads: list[Callable[[], Awaitable[object]]] = [
        admin.get_overview,
        admin.get_namespaces,
        admin.get_tasks,
        admin.get_status,
        admin.get_queue_stats,
        lambda: admin.get_queue_detail(queue),
        admin.get_analytics,
        admin.list_consumer_groups,
        admin.get_lagging_consumers,
        admin.get_trace_names,
        admin.metrics,
        admin.get_maintenance_mode,
        admin.get_pop_maintenance_mode,
        admin.get_system_metrics,
        admin.get_worker_metrics,
        admin.get_postgres_stats,
    ]
    for read in reads:
        await read()

    await client.delete_consumer_group("readers")
    assert queue not in await admin.get_consumer_group("readers")
    await client.queue(queue).delete()
    assert queue not in [listed["name"] for listed in (await admin.list_queues())["queues"]]


async def main(scenario: str, url: str) -> None:
    scenarios = {check.__name__: check for check in (producer, consumer, acks, transactions, administration)}
    async with Queen(url) as client:
        await asyncio.wait_for(scenarios[scenario](client, scenario), 120)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
