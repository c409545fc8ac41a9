"""Clients for tests, which respond to their own requests."""

from __future__ import annotations

import itertools
import math
import threading
import uuid
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote

import httpx

from . import _check as check
from ._async import AsyncQueen
from ._job import JobType, Payload
from ._json import decode, parse_time
from ._message import Message, T, origin
from ._outgoing import PushOptions, PushResult
from ._queen import Queen

if TYPE_CHECKING:
    from typing_extensions import Unpack

Json = dict[str, Any]

_NO_SCHEDULE = dict.fromkeys(("cron", "timezone", "everyMs", "nextAt", "lastAt", "lastError")) | {"paused": False}


@dataclass(frozen=True)
class Recorded:
    """A message that a recorder was given."""

    queue: str
    partition: str
    data: Any
    transaction_id: str
    headers: dict[str, str]
    delay: float | None
    deliver_at: datetime | None
    ordered: bool = True


def _address(item: Json) -> tuple[str, str, bool, str]:
    return item["queue"], item["partition"], item.get("ordered", True), item["transactionId"]


class _Recording(httpx.BaseTransport):
    def __init__(self) -> None:
        self._lock = threading.Lock()  # protects the rest
        self.messages: list[Recorded] = []
        self.operations: list[Json] = []
        self._keys: dict[tuple[str, str], Json] = {}
        self._ids: dict[tuple[str, str, bool, str], tuple[str, int]] = {}  # of the messages, with their offsets
        self._offsets: dict[tuple[str, str, bool], Iterator[int]] = defaultdict(itertools.count)
        self._versions = itertools.count(1)
        self._timers: set[tuple[str, str]] = set()
        self._schedules: dict[tuple[str, str], Json] = {}

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        names = [unquote(name) for name in request.url.raw_path.decode().partition("?")[0].split("/")[3:]]
        with self._lock:
            result = self._respond(request.method, names, decode(request.read().decode() or "{}"))
        return result if isinstance(result, httpx.Response) else httpx.Response(200, json=result)

    def _respond(self, method: str, names: list[str], body: Json) -> object:
        match method, names:
            case "POST", ["push"]:
                return [self._record(item) for item in body["items"]]
            case "POST", ["transaction"]:
                return self._commit(body["operations"], body["kv"], body["timers"])
            case "POST", ["kv"]:
                return self._commit([], body["operations"], [])
            case "POST", ["timers"]:
                return self._commit([], [], body["operations"])
            case "DELETE", ["timers", queue, key]:
                return self._timer({"op": "cancel", "queue": queue, "timerKey": key})
            case _, ["schedules", queue, key]:
                return self._schedule(method, queue, key, body)
            case "GET", ["pop", "queue", _]:
                return httpx.Response(204)
            case "POST", ["configure"]:
                return {"options": body.get("options", {})}
            case "POST", ["consumer-groups", _, "queues", _, "wait"]:
                return {"state": "completed"}
        error = "a recorder takes only pushes, transactions, keys, timers, schedules, workers and waits"
        return httpx.Response(400, json={"error": error})

    def _commit(self, operations: list[Json], kv: list[Json], timers: list[Json]) -> Json:
        if len({(each["ns"], each["key"]) for each in kv}) < len(kv):
            return {"reason": "bad_request", "error": "kv_duplicate_key_in_call"}
        if any(item["type"] == "push" and _address(item) in self._ids for item in operations):
            return {"reason": "duplicate"}
        keys = dict(self._keys)
        written = [self._key(keys, operation) for operation in kv]
        beside = bool(operations or timers)
        required = [each.get("required", beside and (each["op"] == "incr" or "expect" in each)) for each in kv]
        if any(needed and not result["applied"] for needed, result in zip(required, written, strict=True)):
            return {"reason": "kv_precondition"}
        self._keys = keys
        self.operations += [operation for operation in kv if operation["op"] != "get"]
        pushed = [self._record(item) if item["type"] == "push" else {} for item in operations]
        return {"success": True, "results": [*pushed, *written, *map(self._timer, timers)]}

    def _key(self, keys: dict[tuple[str, str], Json], operation: Json) -> Json:
        op, name, expect = operation["op"], (operation["ns"], operation["key"]), operation.get("expect")
        current, value = keys.get(name, {}), operation.get("value")
        refused = current | {"applied": False}
        if op == "get":
            return current | {"applied": bool(current)}
        if not current and (expect or op == "delete"):
            return refused | {"reason": "absent"}
        if current and expect not in (None, current["version"]):
            return refused | {"reason": "version" if expect else "exists"}
        if op == "delete":
            return keys.pop(name) | {"applied": True}
        if op == "incr":
            if type(current.get("value", 0)) not in (int, float):
                return refused | {"reason": "type", "value": 0}
            value = current.get("value", 0) + operation["delta"]
            if not operation.get("min", -math.inf) <= value <= operation.get("max", math.inf):
                return refused | {"reason": "limit", "value": current.get("value", 0)}
        keys[name] = {"value": value, "version": next(self._versions)}
        return keys[name] | {"applied": True}

    def _timer(self, timer: Json) -> Json:
        name = timer["queue"], timer["timerKey"]
        existed = name in self._timers
        if timer["op"] == "cancel":
            self.operations.append(timer)
            self._timers.discard(name)
            return {"status": "cancelled" if existed else "absent"}
        timer["payload"] = timer.pop("payloadJson")
        self.operations.append(timer)
        self._timers.add(name)
        due = check.instant(
            "the delay", datetime.now(timezone.utc) + timedelta(milliseconds=min(timer["delayMs"], 1e14))
        )
        return {"ok": True, "status": "rescheduled" if existed else "scheduled", "deliverAt": due}

    def _schedule(self, method: str, queue: str, key: str, body: Json) -> object:
        if method != "GET":
            self.operations.append({"op": f"{method.lower()}Schedule", "queue": queue, "key": key} | body)
        if method == "DELETE":
            return self._schedules.pop((queue, key), {})
        if method == "PUT":
            self._schedules[queue, key] = _NO_SCHEDULE | body
        return self._schedules.get((queue, key)) or httpx.Response(404, json={"error": "Schedule not found"})

    def _record(self, item: Json) -> Json:
        queue, partition, ordered, transaction_id = address = _address(item)
        duplicate = address in self._ids
        if not duplicate:
            self._ids[address] = str(uuid.uuid4()), next(self._offsets[address[:3]])
        message_id, offset = self._ids[address]
        delay = item.get("delayMs") and item["delayMs"] / 1000
        at = item.get("deliverAt") and parse_time(item["deliverAt"])
        if not duplicate:
            headers = item.get("headers", {})
            self.messages.append(
                Recorded(queue, partition, item["payload"], transaction_id, headers, delay, at, ordered)
            )
        ids: Json = {"message_id": message_id, "messageId": message_id, "transactionId": transaction_id}
        if not (delay or at):
            ids |= {"partitionId": str(uuid.uuid5(uuid.NAMESPACE_URL, repr(address[:3]))), "offset": offset}
        return ids | {"status": "duplicate" if duplicate else "queued", "duplicate": duplicate}


def _sent(result: PushResult, options: PushOptions) -> str | None:
    return None if result.status == "duplicate" and (options.get("delay") or options.get("deliver_at")) else result.id


class Recorder(Queen):
    """A client that needs no broker and no database.

    It keeps the messages of `push`, `push_many`, `send_tx` and transactions in `messages`, and accepts acks.
    `operations` has the writes of keys, timers and schedules, in the JSON of the API and with a timer's payload
    decoded. Those are kept in memory, where they neither expire nor fire. Its workers get no messages, and
    its waits are completed at once. Other calls raise an `InvalidInputError`. It ignores your database transactions.
    """

    def __init__(self) -> None:
        recording = _Recording()
        super().__init__(transport=recording)
        self.messages, self.operations = recording.messages, recording.operations

    def send_tx(
        self, connection: object, queue: str | JobType[T], data: Payload[T], **options: Unpack[PushOptions]
    ) -> str | None:
        return _sent(self.push(queue, data, **options), options)

    def ack_tx(self, connection: object, message: Message) -> None:
        origin(message)


class AsyncRecorder(AsyncQueen):
    """Is `Recorder` for asyncio."""

    def __init__(self) -> None:
        recording = _Recording()
        super().__init__(transport=recording)
        self.messages, self.operations = recording.messages, recording.operations

    async def send_tx(
        self, connection: object, queue: str | JobType[T], data: Payload[T], **options: Unpack[PushOptions]
    ) -> str | None:
        return _sent(await self.push(queue, data, **options), options)

    async def ack_tx(self, connection: object, message: Message) -> None:
        origin(message)
