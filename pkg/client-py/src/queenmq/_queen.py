"""The synchronous client."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Literal, cast

from . import _check as check
from . import _keys as keys
from . import _limits as limits
from . import _sql as sql
from . import _timers as timers
from . import _waits as waits
from ._consumer import Consumer
from ._errors import InvalidInputError, NotFoundError, QueenError
from ._json import encode, parse_time
from ._message import Message, T, origin
from ._outcome import Validate
from ._outgoing import PUSH_OPTIONS, MessageOptions, PushItem, PushOptions, PushResult, prepare, prepare_item
from ._producer import Producer, all_stored, only_result
from ._queue_options import API_OPTIONS, QueueOptions
from ._settings import ConsumeOptions, Settings
from ._threads import PerProcess, log
from ._transaction import Transaction
from ._transport import DEFAULT_URL, ClientOptions, Query, Transport, check_results, route, with_query

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

_AUTO_ACK = re.compile(r"[?&](auto[_-]?ack|commit[_-]?on[_-]?delivery)=(?!(false|0|no)(&|$))", re.IGNORECASE)


class Queen:
    """A client of one Queen installation. One serves all threads of a program, and still works after a fork.

    `url` is one broker or a list of them, and the client keeps to one until it fails. A function as `token` is called
    for every request, so that it can renew the token. `ClientOptions` describes the other options.
    """

    def __init__(
        self,
        url: str | Sequence[str] = DEFAULT_URL,
        *,
        token: str | Callable[[], str] | None = None,
        **options: Unpack[ClientOptions],
    ) -> None:
        transport = self._transport = Transport(url, token, options)
        self._producer = PerProcess(lambda: Producer(transport))

    def push(self, queue: str, data: object, **options: Unpack[PushOptions]) -> PushResult:
        """Stores a message, and creates its queue and partition if needed. `PushOptions` describes the options.

        Concurrent pushes share requests, and those to one partition are stored in the order of the calls. Outages and
        full queues are waited out for `delivery_timeout`.
        """
        return only_result(self._producer.get().push([prepare("push", PUSH_OPTIONS, queue, data, options)]).result())

    def push_many(self, queue: str, messages: Iterable[PushItem]) -> list[PushResult]:
        """Pushes many messages. If some fail, it raises a `PushManyError`. For all or none, use a transaction."""
        return all_stored(self._producer.get().push([prepare_item(queue, item) for item in messages]).result())

    def consume(
        self,
        queue: str,
        handler: Callable[[Message[T]], object],
        *,
        validate: Validate[T] = None,
        **options: Unpack[ConsumeOptions],
    ) -> Consumer:
        """Returns a consumer that calls the handler for each message: partitions in parallel, and each in order.

        Delivery is at least once. A handler that raises uses one of the queue's retries, unless it raises
        `RetryAfter` or `GiveUp`. `ConsumeOptions` describes the options.

        `validate` is a pydantic model, or a function that returns the payload for the handler. If it raises, the
        message becomes a dead letter without retries, or halts a queue that halts.
        """
        return Consumer(self._transport, Settings(queue, handler, False, validate, options))

    def consume_batch(
        self,
        queue: str,
        handler: Callable[[list[Message[T]]], object],
        *,
        validate: Validate[T] = None,
        **options: Unpack[ConsumeOptions],
    ) -> Consumer:
        """Is `consume` for a handler that takes up to `batch_size` messages of one partition.

        After an error it gets them again one at a time, so that only the message that fails uses a retry.
        `RetryAfter` delays them all.
        """
        return Consumer(self._transport, Settings(queue, handler, True, validate, options))

    @contextmanager
    def transaction(self) -> Iterator[Transaction]:
        """Commits what the `with` block adds, at most once, unless the block raises.

        A `RollbackError` means that nothing was applied. After a lost response the commit is repeated where that is
        safe, and any remaining doubt is an `OutcomeUnknownError`.
        """
        tx = Transaction(self._transport)
        try:
            yield tx
        finally:
            tx._open = False
        tx._commit()

    def send_tx(self, connection: object, queue: str, data: object, **options: Unpack[PushOptions]) -> str | None:
        """Sends a message if and when your transaction on Queen's database commits, and returns its id.

        `connection` is one of psycopg, or a SQLAlchemy session. Its role needs `queen.grant_application`,
        which also selects the tenant. A sweeper must be running.

        The id is `None` for a duplicate of a delayed message that still waits. A delayed message that turns out
        to be a duplicate when it is due becomes a dead letter.
        """
        return sql.execute(connection, sql.send(prepare("send_tx", PUSH_OPTIONS, queue, data, options)))

    def ack_tx(self, connection: object, message: Message) -> None:
        """Completes a message, and the earlier ones of its partition, if and when your transaction commits.

        Call it first: it checks the lease and locks the cursor. The message fails if its handler returns without a
        commit.
        """
        popped, source = origin(message)
        earlier = source.expect_ack(popped)
        if not sql.execute(connection, sql.ack(popped, earlier)) and earlier:
            source.require_committed(earlier)
            sql.execute(connection, sql.ack(popped))
        source.note_sql_ack(popped, earlier)

    def configure(self, queue: str, **options: Unpack[QueueOptions]) -> QueueOptions:
        """Sets the given options of a queue, keeps the others, and returns them all. None restores a default."""
        check.options("configure", options, API_OPTIONS)
        given = {}
        for name, value in options.items():
            member, units = API_OPTIONS[name]
            given[member] = (
                math.ceil(round(check.seconds(name, value) * units, 6)) if units and value is not None else value
            )
        body = {"queue": check.name("the queue", queue), "mode": "merge", "options": given}
        response = self._transport.send("POST", "/api/v1/configure", encode(body)).json
        for warning in response.get("warnings") or ():
            log.warning("the broker warns about an option of %r: %r", queue, warning)
        stored = response["options"] | {"namespace": response.get("namespace"), "task": response.get("task")}
        result = {}
        for name, (member, units) in API_OPTIONS.items():
            if member in stored:
                result[name] = stored[member] / units if units and units > 1 else stored[member]
        return cast(QueueOptions, result)

    def set_limits(self, queue: str, group: str, **options: Unpack[limits.Limits]) -> limits.Limits:
        """Replaces the rate limits of a group, and returns them with their bursts.

        The queue must exist, but the group need not. Setting the same limits again changes nothing, so a program can
        call it at every start.
        """
        return limits.limits_of(self._transport.send("PUT", limits.path(queue, group), limits.body(options)).json)

    def get_limits(self, queue: str, group: str) -> limits.Limits:
        """Returns the rate limits of a group, which are `{}` if it has none."""
        return limits.limits_of(self._transport.send("GET", limits.path(queue, group)).json)

    def delete_limits(self, queue: str, group: str) -> None:
        """Removes the rate limits of a group."""
        self._transport.send("DELETE", limits.path(queue, group))

    def wait_for(self, queue: str, group: str, **options: Unpack[waits.WaitOptions]) -> waits.WaitState:
        """Returns when a group has passed a message, a partition or a queue, cannot do so, or the time is up.

        None of these raises, so compare the state with "completed". "skipped" means that the group has passed the
        messages, but is not known to have completed all. With "halted" and "paused" it needs an operator first.
        """
        path, body = route("/api/v1/consumer-groups/{}/queues/{}/wait", group, queue), waits.body(options)
        timeout = self._transport.timeout + body["timeout"] / 1000
        return cast(waits.WaitState, self._transport.send("POST", path, encode(body), timeout=timeout).json["state"])

    def set_timer(
        self, queue: str, key: check.Name, data: object, *, delay: check.Seconds, **options: Unpack[MessageOptions]
    ) -> timers.Timer:
        """Pushes a message later. It replaces the timer that has the same queue and key. A sweeper must be running."""
        body = f'{{"operations":[{timers.timer_operation(queue, key, data, delay, options)}]}}'
        [result] = check_results(
            self._transport.send("POST", "/api/v1/timers", body, idempotent=False).json["results"], 1
        )
        if not result["ok"]:
            raise QueenError(f"the timer was not set: {result['status']}", code=result["status"])
        return timers.Timer(result["status"], parse_time(result["deliverAt"]))

    def cancel_timer(self, queue: str, key: check.Name) -> Literal["cancelled", "absent", "too_late"]:
        """Cancels a timer. `absent` means that it has fired or never existed, and `too_late` that it is being fired."""
        response = self._transport.send("DELETE", route("/api/v1/timers/{}/{}", queue, key), idempotent=False)
        return cast(Literal["cancelled", "absent", "too_late"], response.json["status"])

    def set_schedule(
        self, queue: str, key: check.Name, data: object, **options: Unpack[timers.ScheduleOptions]
    ) -> timers.Schedule:
        """Pushes a message again and again. It replaces the schedule that has the same queue and key.

        An unchanged timing keeps its next instant, so a program can set its schedules at every start.
        """
        path, body = route("/api/v1/schedules/{}/{}", queue, key), timers.schedule_body(queue, data, options)
        return timers.schedule_of(self._transport.send("PUT", path, body).json)

    def get_schedule(self, queue: str, key: check.Name) -> timers.Schedule | None:
        """Returns a schedule, or None if there is none."""
        try:
            return timers.schedule_of(self._transport.send("GET", route("/api/v1/schedules/{}/{}", queue, key)).json)
        except NotFoundError as error:
            if str(error).startswith("Schedule not found"):
                return None
            raise  # A wrong url also gets a 404.

    def delete_schedule(self, queue: str, key: check.Name) -> None:
        """Deletes a schedule. A missing one is not an error."""
        self._transport.send("DELETE", route("/api/v1/schedules/{}/{}", queue, key))

    def get_key(self, namespace: str, key: check.Name) -> keys.KeyValue | None:
        """Returns the value of a key, or None if there is none."""
        result = keys.apply(self._transport, keys.operation("get", namespace, key), idempotent=True)
        return keys.KeyValue(result.value, result.text, result.version) if result.applied else None

    def put_key(
        self, namespace: str, key: check.Name, value: object, **options: Unpack[keys.PutOptions]
    ) -> keys.KeyResult:
        """Writes a key, which needs `ttl` or `forever=True`. With `expect`, check `applied` in the result."""
        return keys.apply(self._transport, keys.put(namespace, key, value, options), options.get("expect") is None)

    def incr_key(self, namespace: str, key: check.Name, **options: Unpack[keys.IncrOptions]) -> keys.KeyResult:
        """Adds `by` to the number in a key, within `min` and `max`. A missing key counts as 0."""
        return keys.apply(self._transport, keys.incr(namespace, key, options), idempotent=False)

    def delete_key(self, namespace: str, key: check.Name, *, expect: int | None = None) -> keys.KeyResult:
        """Deletes a key. `applied` is false if there was none, or if it has another version than `expect`."""
        return keys.apply(self._transport, keys.operation("delete", namespace, key, expect=expect), idempotent=False)

    def request(
        self,
        method: str,
        path: str,
        *,
        query: Query | None = None,
        body: object = None,
        idempotent: bool | None = None,
        timeout: check.Seconds | None = None,
    ) -> Any:
        """Calls any route of the API, and returns its JSON, or None for a 204.

        Escape the names in `path` with `urllib.parse.quote(name, safe="")`. `idempotent` allows a repeat after an
        attempt that may have taken effect. A GET has it, except a pop with `autoAck`.
        """
        method = str(method).upper()
        # An empty name would select another route, for example all queues instead of one.
        if not re.fullmatch(r"(/[^/?#\0- ]+)+(\?[^#\0- ]*)?", str(path)) or method not in (
            "GET",
            "POST",
            "PUT",
            "DELETE",
        ):
            raise InvalidInputError(f"{method} {path!r} is not GET, POST, PUT or DELETE with a path of escaped names")
        if method == "GET" and body is not None:
            raise InvalidInputError("a GET cannot have a body; use query")
        names, mark, rest = path.partition("?")
        target = with_query(
            re.sub(r"(?<=/)\.\.?(?=/|$)", lambda dots: "%2E" * len(dots[0]), names) + mark + rest, query
        )
        return self._transport.send(
            method,
            target,
            None if body is None else encode(body),
            idempotent=(method == "GET" and not _AUTO_ACK.search(target)) if idempotent is None else idempotent,
            timeout=None if timeout is None else check.seconds("timeout", timeout, 0.001, check.MAX_DELAY),
        ).json

    def close(self) -> None:
        """Closes the idle connections. That is optional, and the client stays usable."""
        self._transport.http.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
