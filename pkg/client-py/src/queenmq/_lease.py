"""The partitions of one pop, which are renewed and acknowledged together."""

from __future__ import annotations

import math
import threading
from collections.abc import Sequence
from functools import cached_property
from time import monotonic, sleep
from typing import Any

from ._contact import Contact
from ._errors import QueenError, UnavailableError
from ._json import encode, member_text, split
from ._message import Ack, Popped
from ._settings import Settings
from ._transport import Response, retry_wait, route

MAX_ACK_REQUESTS = 16

_CHECK_TIMEOUT = 5
# How long a consumer remembers whether its queue has a retry delay, and how long it waits to find out.
_OPTIONS_TTL = 10
_OPTIONS_TIMEOUT = 10
# After an error it asks again before a message has used its retries.
_OPTIONS_RETRY = 0.5
# How long after its pop a message that counts against a rate limit may begin. The limit spaces the deliveries, so
# messages that waited longer would begin together.
_BEGIN_WITHIN = 0.1
# Firewalls reject texts that look like stack traces or SQL.
_PLAIN_ERROR = "the handler failed, and a proxy rejected the text of its error"
_NOT_TAKEN = "the database is failing, or an open ack_tx transaction of a handler holds the partition"


def lease_states(contact: Contact, action: str, leases: Sequence[object]) -> list[str]:
    """Checks or shortens leases, with one attempt."""
    path, body = f"/api/v1/leases/{action}", encode({"leases": leases})
    response = contact.send("POST", path, body, probe=0, attempts=1, timeout=_CHECK_TIMEOUT, expect="states")
    return list(response.json["states"])


class Lease:
    def __init__(self, response: Response, granted: float, seconds: int) -> None:
        self._response, self._seconds = response, seconds
        self.received = monotonic()
        self.expires = granted + seconds
        """By this machine's clock, because the database's may differ."""
        self.renew_at = granted + seconds / 3
        self.shorten_at = math.inf
        """When its unfinished ranges are shortened next."""
        self.ack_now = threading.Event()
        """Set when acks must not wait for those of other claims."""
        self.blocked = 0.0
        """How long the process has been blocked since the last renewal."""
        self.reported_late = False
        self.rate_limited = bool(response.json.get("rateLimited"))
        self._failures = 0

    @property
    def too_late(self) -> bool:
        """Whether a rate limit requires the messages that have not begun to be handed back."""
        return self.rate_limited and monotonic() - self.received > _BEGIN_WITHIN

    @cached_property
    def _texts(self) -> dict[int, str]:
        # The response is scanned only if a handler asks for a payload's text.
        texts = split(member_text(self._response.text, "messages"))
        return dict(zip(map(id, self._response.json["messages"]), texts, strict=True))

    def text_of(self, popped: Popped) -> str:
        return member_text(self._texts[id(popped)], "data")

    def renew(self, contact: Contact) -> None:
        """Tries once to extend the lease, and sets when to do so next. A lease that is lost expires now."""
        sent = monotonic()
        path = route("/api/v1/lease/{}/extend", self._response.json["messages"][0]["leaseId"])
        # A broker that does not respond must leave time for the next one.
        timeout = min(contact.transport.timeout, max(self._seconds / 4, 1))
        body = encode({"seconds": self._seconds})
        try:
            response = contact.send("POST", path, body, attempts=1, timeout=timeout, expect="success")
        except UnavailableError as error:
            self._failures += 1
            self.renew_at = monotonic() + min(retry_wait(self._failures, error), self._seconds / 6)
            return
        self._failures = self.blocked = 0
        self.expires = sent + self._seconds if response.json["success"] else sent
        self.renew_at = sent + self._seconds / 3


class AckWriter:
    """Writes the acks of a consumer."""

    def __init__(self, contact: Contact, settings: Settings) -> None:
        self._contact, self._settings = contact, settings
        self._requests = threading.Semaphore(MAX_ACK_REQUESTS)
        self._asking = threading.Lock()  # protects the next two
        self._ask_at = -math.inf
        self._queue_delays = False

    def write(self, lease: Lease | None, acks: list[Ack]) -> None:
        """Repeats acks that fail for a temporary reason until the lease expires and their messages return anyway.

        Failures of messages that the group has passed need no lease, and are repeated as long as a new one would last.
        """
        began, failed = monotonic(), [ack for ack in acks if ack["status"] == "failed"]
        if lease and failed and self._settings.defers_to_queue and self._queue_has_delay():
            for ack in failed:
                del ack["delayMs"]
        failures = 0
        while acks:
            failure = None
            try:
                results = self.send(acks)
                acks = [ack for ack, r in zip(acks, results, strict=True) if self._must_repeat(lease, ack, r)]
                cause = "a proxy rejects them" if any(r.get("blocked") for r in results) else _NOT_TAKEN
            except UnavailableError as error:
                failure, cause = error, str(error)
            if acks and monotonic() > (lease.expires if lease else began + self._settings.lease):
                effect = "may be delivered again" if lease else "may count as completed"
                text = f"acks were not written, so their messages {effect}"
                return self._settings.log("warning", text, acks=len(acks), error=cause)
            if acks:
                failures += 1
                sleep(retry_wait(failures, failure))

    def send(self, acks: list[Ack]) -> list[Any]:
        """Divides a request that a firewall rejects. The parts keep their order, so each ack keeps its meaning."""
        body = encode({"consumerGroup": self._settings.group, "acknowledgments": acks})
        try:
            with self._requests:
                # A second attempt reaches the next broker even if the lease seems to have expired.
                response = self._contact.send("POST", "/api/v1/ack/batch", body, attempts=2, expect=len(acks))
            return list(response.json)
        except UnavailableError as error:
            if not error._is_blocked:
                raise
            too_large = error.status == 413
        # A later ack of a partition could complete a message that has failed, so its acks are divided last.
        partitions = list(dict.fromkeys(ack["partitionId"] for ack in acks))
        if len(partitions) == 1:
            plain = [ack | {"error": _PLAIN_ERROR} if "error" in ack else ack for ack in acks]
            if plain != acks:
                return self.send(plain)
            if not too_large or len(acks) == 1:
                return [{"success": False, "code": "unavailable", "blocked": True}] * len(acks)
        head = set(partitions[: len(partitions) // 2])
        in_head = [ack["partitionId"] in head if head else i < len(acks) // 2 for i, ack in enumerate(acks)]
        results = {
            side: iter(self.send([ack for ack, each in zip(acks, in_head, strict=True) if each == side]))
            for side in (True, False)
        }
        return [next(results[side]) for side in in_head]

    def has_passed(self, popped: Popped) -> bool:
        """Reports whether the group has passed a message. Only the cursor shows a rollback to a savepoint."""
        path = route("/api/v1/consumer-groups/{}/queues/{}/wait", popped["consumerGroup"], self._settings.queue)
        log = {} if popped.get("ordered", True) else {"ordered": False}
        body = encode({"partition": popped["partition"], "offset": popped["offset"], "timeout": 0} | log)
        response = self._contact.transport.send("POST", path, body, attempts=2, expect="state")
        return response.json["state"] in ("completed", "skipped")

    def _must_repeat(self, lease: Lease | None, ack: Ack, result: dict[str, Any]) -> bool:
        """A rejected ack also has the status 200."""
        if result.get("halted") or result.get("dlq"):
            text = "a partition has halted" if result.get("halted") else "a message has become a dead letter"
            self._settings.log("error", text, transaction_id=ack["transactionId"], offset=ack["offset"])
        if result["success"]:
            return False
        if result.get("code") == "unavailable":
            return True
        # Before the expiry, the usual cause is a handler's own ack, or a repeat after a lost response.
        if lease and monotonic() > lease.expires and not lease.reported_late:
            lease.reported_late = True
            text = "an ack came too late, so its message may be delivered again"
            self._settings.log("warning", text, partition_id=ack["partitionId"], offset=ack["offset"])
        return False

    def _queue_has_delay(self) -> bool:
        with self._asking:
            if monotonic() >= self._ask_at:
                try:
                    options = self._contact.transport.queue_options(self._settings.queue, 2, _OPTIONS_TIMEOUT)
                    self._queue_delays, self._ask_at = bool(options.get("retryDelay")), monotonic() + _OPTIONS_TTL
                except QueenError:
                    self._ask_at = monotonic() + _OPTIONS_RETRY
            return self._queue_delays
