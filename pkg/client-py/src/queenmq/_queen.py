"""The synchronous client."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from time import sleep
from typing import TYPE_CHECKING, Any, Literal, cast, overload

from . import _check as check
from . import _configure as configure
from . import _keys as keys
from . import _limits as limits
from . import _sql as sql
from . import _telemetry as telemetry
from . import _timers as timers
from . import _waits as waits
from ._bulk import Bulk
from ._consumer import Consumer
from ._errors import InvalidInputError, NotFoundError
from ._invoke import Middleware
from ._job import JobType, Payload, queue_of
from ._json import encode
from ._message import Message, T, origin
from ._outcome import Validate
from ._outgoing import PUSH_OPTIONS, MessageOptions, PushItem, PushOptions, PushResult, prepare
from ._producer import Producer, only_result
from ._queue_options import QueueOptions
from ._settings import ConsumeOptions
from ._threads import PerProcess
from ._transaction import Transaction
from ._transport import DEFAULT_URL, ClientOptions, Query, Transport, route, with_query
from ._worker import Worker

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

    def push(self, queue: str | JobType[T], data: Payload[T], **options: Unpack[PushOptions]) -> PushResult:
        """Stores a message, and creates its queue and partition if needed. `PushOptions` describes the options.

        Concurrent pushes share requests, and those to one partition are stored in the order of the calls. Outages and
        full queues are waited out for `delivery_timeout`.
        """
        message = prepare("push", PUSH_OPTIONS, queue, data, options)
        return only_result(self._producer.get().push([message], wait=True).result())

    @overload
    def push_many(self, queue: str, messages: Iterable[PushItem]) -> list[PushResult]: ...
    @overload
    def push_many(self, queue: JobType[T], messages: Iterable[PushItem[T]]) -> list[PushResult]: ...
    def push_many(self, queue: str | JobType[Any], messages: Iterable[PushItem]) -> list[PushResult]:
        """Pushes many messages in their order, and reads them no faster than they are stored.

        If some fail, it raises a `PushManyError`, and after a timeout it reads no more. For all or none, use a
        transaction.
        """
        bulk = Bulk(queue, self._transport.max_pending_bytes)
        for chunk in bulk.chunks(messages):
            bulk.add(self._producer.get().push(chunk, wait=True), chunk)
            for future in bulk.awaited():
                future.result()
        for future in bulk.awaited(all_=True):
            future.result()
        return bulk.results()

    def worker(self, *, middleware: Sequence[Middleware] = (), **options: Unpack[ConsumeOptions]) -> Worker:
        """Returns a worker for many queues. `concurrency` limits all its handlers, and the other options are defaults.

        Each middleware is called with the list of messages and a function that calls the next one or the handler.
        The first is the outermost.
        """
        return Worker(self._transport, middleware, options)

    def consume(
        self,
        queue: str | JobType[T],
        handler: Callable[[Message[T]], object],
        *,
        validate: Validate[T] = None,
        middleware: Sequence[Middleware] = (),
        **options: Unpack[ConsumeOptions],
    ) -> Consumer:
        """Returns a consumer that calls the handler for each message: partitions in parallel, and each in order.

        Delivery is at least once. A handler that raises uses one of the queue's retries, unless it raises
        `RetryAfter` or `GiveUp`. `ConsumeOptions` describes the options.

        `validate` is a pydantic model, or a function that returns the payload for the handler. If it raises, the
        message becomes a dead letter without retries, or halts a queue that halts.
        """
        return Consumer(self._transport, middleware)._of_one_queue(queue, handler, False, validate, options)

    def consume_batch(
        self,
        queue: str | JobType[T],
        handler: Callable[[list[Message[T]]], object],
        *,
        validate: Validate[T] = None,
        middleware: Sequence[Middleware] = (),
        **options: Unpack[ConsumeOptions],
    ) -> Consumer:
        """Is `consume` for a handler that takes up to `batch_size` messages of one partition.

        After an error it gets them again one at a time, so that only the message that fails uses a retry.
        `RetryAfter` delays them all.
        """
        return Consumer(self._transport, middleware)._of_one_queue(queue, handler, True, validate, options)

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

    def send_tx(
        self, connection: object, queue: str | JobType[T], data: Payload[T], **options: Unpack[PushOptions]
    ) -> str | None:
        """Sends a message if and when your transaction on Queen's database commits, and returns its id.

        `connection` is one of psycopg, psycopg2 or Django, or a session or connection of SQLAlchemy. Its role needs
        `queen.grant_application`, which also selects the tenant. A sweeper must be running.

        The id is `None` for a duplicate of a delayed message that still waits. A delayed message that turns out
        to be a duplicate when it is due becomes a dead letter.
        """
        message = prepare("send_tx", PUSH_OPTIONS, queue, data, options)
        with telemetry.sending(self._transport, [message]):
            return sql.execute(connection, sql.send(message))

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

    def configure(self, queue: str | JobType[Any], **options: Unpack[QueueOptions]) -> QueueOptions:
        """Sets the given options of a queue, keeps the others, and returns them all. None restores a default."""
        name, _ = queue_of(queue)
        response = self._transport.send("POST", configure.PATH, configure.body(name, options), expect="options")
        return configure.result(name, response)

    def set_limits(self, queue: str | JobType[Any], group: str, **options: Unpack[limits.Limits]) -> limits.Limits:
        """Replaces the rate limits of a group, and returns them with their bursts.

        The queue must exist, but the group need not. Setting the same limits again changes nothing, so a program can
        call it at every start.
        """
        return limits.limits_of(
            self._transport.send("PUT", limits.path(queue, group), limits.body(options), expect="burst").json
        )

    def get_limits(self, queue: str | JobType[Any], group: str) -> limits.Limits:
        """Returns the rate limits of a group, which are `{}` if it has none."""
        return limits.limits_of(self._transport.send("GET", limits.path(queue, group), expect="burst").json)

    def delete_limits(self, queue: str | JobType[Any], group: str) -> None:
        """Removes the rate limits of a group."""
        self._transport.send("DELETE", limits.path(queue, group))

    def wait_for(self, queue: str | JobType[Any], group: str, **options: Unpack[waits.WaitOptions]) -> waits.WaitState:
        """Returns when a group has passed a message, a partition or a queue, cannot do so, or the time is up.

        None of these raises, so compare the state with "completed". "skipped" means that the group has passed the
        messages, but is not known to have completed all. With "halted" and "paused" it needs an operator first.
        """
        wait = waits.Wait(self._transport, queue, group, options)
        while not isinstance(state := wait.step(), str):
            sleep(state)
        return state

    def set_timer(
        self,
        queue: str | JobType[T],
        key: check.Name,
        data: Payload[T],
        *,
        delay: check.Seconds,
        **options: Unpack[MessageOptions],
    ) -> timers.Timer:
        """Pushes a message later. It replaces the timer that has the same queue and key. A sweeper must be running."""
        message = timers.timer_message(queue, key, data, delay, options)
        with telemetry.sending(self._transport, [message]):
            return timers.timer_of(timers.send(self._transport, [timers.timer_operation(message)])[0])

    def cancel_timer(self, queue: str | JobType[Any], key: check.Name) -> Literal["cancelled", "absent", "too_late"]:
        """Cancels a timer. `absent` means that it has fired or never existed, and `too_late` that it is being fired."""
        response = self._transport.send(
            "DELETE", route("/api/v1/timers/{}/{}", queue_of(queue)[0], key), idempotent=False
        )
        return cast(Literal["cancelled", "absent", "too_late"], response.json["status"])

    def set_schedule(
        self, queue: str | JobType[T], key: check.Name, data: Payload[T], **options: Unpack[timers.ScheduleOptions]
    ) -> timers.Schedule:
        """Pushes a message again and again. It replaces the schedule that has the same queue and key.

        An unchanged timing keeps its next instant, so a program can set its schedules at every start.
        """
        path, body = (
            route("/api/v1/schedules/{}/{}", queue_of(queue)[0], key),
            timers.schedule_body(queue, data, options),
        )
        return timers.schedule_of(self._transport.send("PUT", path, body, expect="cron").json)

    def get_schedule(self, queue: str | JobType[Any], key: check.Name) -> timers.Schedule | None:
        """Returns a schedule, or None if there is none."""
        path = route("/api/v1/schedules/{}/{}", queue_of(queue)[0], key)
        try:
            return timers.schedule_of(self._transport.send("GET", path, expect="cron").json)
        except NotFoundError as error:
            if str(error).startswith("Schedule not found"):
                return None
            raise  # A wrong url also gets a 404.

    def delete_schedule(self, queue: str | JobType[Any], key: check.Name) -> None:
        """Deletes a schedule. A missing one is not an error."""
        self._transport.send("DELETE", route("/api/v1/schedules/{}/{}", queue_of(queue)[0], key))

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
