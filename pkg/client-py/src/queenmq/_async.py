"""The client for asyncio. Its requests run on the library's threads, so it belongs to no event loop."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import inspect
import threading
from collections.abc import AsyncIterable, Awaitable, Callable, Coroutine, Iterable, Sequence
from concurrent.futures import Future
from contextlib import AbstractAsyncContextManager
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar, overload

from . import _check as check
from . import _sql as sql
from . import _telemetry as telemetry
from . import _timers as timers
from ._bulk import Bulk
from ._consumer import AsyncConsumer, AsyncOnly
from ._errors import BufferFullError
from ._invoke import AsyncMiddleware, noting
from ._job import JobType, Payload
from ._message import Message, T, origin
from ._outcome import Validate
from ._outgoing import PUSH_OPTIONS, MessageOptions, Outgoing, PushItem, PushOptions, PushResult, prepare, prepare_item
from ._producer import only_result
from ._queen import Queen
from ._settings import ConsumeOptions
from ._threads import PerProcess, Pool, background
from ._timer_sender import TimerSender
from ._transaction import Transaction
from ._transport import DEFAULT_URL, ClientOptions
from ._waits import Wait, WaitOptions, WaitState
from ._worker import AsyncWorker

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

P = ParamSpec("P")
R = TypeVar("R")

# How soon push_many notices that other pushes have made room.
_ROOM_POLL = 0.05
# A loop that is blocked for this long must not hold up a renewal, so the last token is used again.
_BLOCKED_LOOP = 0.5
# A pool starts its threads one after another, and no other call must wait while a thousand waits get theirs.
_waiting = PerProcess(lambda: Pool("queenmq-wait"))


def _in_thread(
    method: Callable[Concatenate[Queen, P], R],
) -> Callable[Concatenate[AsyncQueen, P], Coroutine[Any, Any, R]]:
    @functools.wraps(method)
    async def call(self: AsyncQueen, /, *args: P.args, **kwargs: P.kwargs) -> R:
        return await self._run(functools.partial(method, self._queen, *args, **kwargs))

    return call


class _TokenFunction:
    """Lets the library's threads call a token function that may be asynchronous."""

    def __init__(self, source: Callable[[], str | Awaitable[str]], timeout: Callable[[], float]) -> None:
        self._source, self._timeout = source, timeout
        self._loops: PerProcess[dict[asyncio.AbstractEventLoop, None]] = PerProcess(dict)  # oldest first
        self._last = ""

    def note_loop(self) -> None:
        loops = self._loops.get()
        loops[asyncio.get_running_loop()] = None
        for closed in [loop for loop in list(loops) if loop.is_closed()]:
            loops.pop(closed, None)

    def __call__(self) -> str:
        token, timeout, began = self._source(), self._timeout(), threading.Event()
        if not inspect.isawaitable(token):
            return token

        async def fetch() -> str:
            began.set()
            self._last = await asyncio.wait_for(token, timeout)
            return self._last

        loop = max(list(self._loops.get()), key=lambda loop: loop.is_running())
        future = asyncio.run_coroutine_threadsafe(fetch(), loop)
        return self._last if self._last and not began.wait(_BLOCKED_LOOP) else future.result(timeout)


class _AsyncTransaction(AsyncOnly):
    def __init__(self, queen: AsyncQueen) -> None:
        self._queen = queen

    async def __aenter__(self) -> Transaction:
        self._tx = Transaction(self._queen._queen._transport)
        return self._tx

    async def __aexit__(self, raised: object, *_: object) -> None:
        self._tx._open = False
        if not raised:
            await self._queen._run(self._tx._commit)


class AsyncQueen(AsyncOnly):
    """Is `Queen` for asyncio: its methods are awaited, and handlers and the token function may be `async def`."""

    def __init__(
        self,
        url: str | Sequence[str] = DEFAULT_URL,
        *,
        token: str | Callable[[], str | Awaitable[str]] | None = None,
        **options: Unpack[ClientOptions],
    ) -> None:
        self._token = _TokenFunction(token, lambda: self._queen._transport.timeout) if callable(token) else None
        self._queen: Queen = Queen(url, token=self._token if callable(token) else token, **options)
        self._timers = TimerSender(self._queen._transport)

    if not TYPE_CHECKING:
        # Wrappers around the methods would hide from mocks and frameworks that those are coroutine functions.
        def __getattribute__(self, name: str) -> Any:
            return noting(object.__getattribute__(self, name))

    async def push(self, queue: str | JobType[T], data: Payload[T], **options: Unpack[PushOptions]) -> PushResult:
        """See `Queen.push`. The message of a call that is cancelled is still sent.

        Beyond `max_pending_bytes` it raises a `BufferFullError`, because waiting tasks would fill the memory.
        """
        self._note_loop()
        message = prepare("push", PUSH_OPTIONS, queue, data, options)
        future = self._queen._producer.get().push([message], wait=False)
        del data, message  # Only the producer's copy counts towards the limit.
        return only_result(await asyncio.wrap_future(future))

    @overload
    async def push_many(
        self, queue: str, messages: Iterable[PushItem] | AsyncIterable[PushItem]
    ) -> list[PushResult]: ...
    @overload
    async def push_many(
        self, queue: JobType[T], messages: Iterable[PushItem[T]] | AsyncIterable[PushItem[T]]
    ) -> list[PushResult]: ...
    async def push_many(
        self, queue: str | JobType[Any], messages: Iterable[PushItem] | AsyncIterable[PushItem]
    ) -> list[PushResult]:
        """See `Queen.push_many`. It also takes an asynchronous iterable."""
        self._note_loop()
        bulk = Bulk(queue, self._queen._transport.max_pending_bytes)
        if isinstance(messages, AsyncIterable):
            try:
                async for item in messages:
                    await self._push_chunk(bulk, [prepare_item(queue, item)])
                    if bulk.failed:
                        break
            except Exception as error:
                bulk.end_with(error)
        else:
            for chunk in bulk.chunks(messages):
                await self._push_chunk(bulk, chunk)
        for future in bulk.awaited(all_=True):
            await asyncio.wrap_future(future)
        return bulk.results()

    def worker(self, *, middleware: Sequence[AsyncMiddleware] = (), **options: Unpack[ConsumeOptions]) -> AsyncWorker:
        """See `Queen.worker`. A middleware is an `async def` function, and awaits the function that it is given."""
        return AsyncWorker(self._queen._transport, middleware, options, self._note_loop)

    def consume(
        self,
        queue: str | JobType[T],
        handler: Callable[[Message[T]], object],
        *,
        validate: Validate[T] = None,
        middleware: Sequence[AsyncMiddleware] = (),
        **options: Unpack[ConsumeOptions],
    ) -> AsyncConsumer:
        """See `Queen.consume`."""
        consumer = AsyncConsumer(self._queen._transport, middleware, on_start=self._note_loop)
        return consumer._of_one_queue(queue, handler, False, validate, options)

    def consume_batch(
        self,
        queue: str | JobType[T],
        handler: Callable[[list[Message[T]]], object],
        *,
        validate: Validate[T] = None,
        middleware: Sequence[AsyncMiddleware] = (),
        **options: Unpack[ConsumeOptions],
    ) -> AsyncConsumer:
        """See `Queen.consume_batch`."""
        consumer = AsyncConsumer(self._queen._transport, middleware, on_start=self._note_loop)
        return consumer._of_one_queue(queue, handler, True, validate, options)

    def transaction(self) -> AbstractAsyncContextManager[Transaction, None]:
        """See `Queen.transaction`. Use it in `async with`. The methods of the transaction are not awaited."""
        return _AsyncTransaction(self)

    async def send_tx(
        self, connection: object, queue: str | JobType[T], data: Payload[T], **options: Unpack[PushOptions]
    ) -> str | None:
        """See `Queen.send_tx`. `connection` is one of asyncpg or psycopg, or a SQLAlchemy `AsyncSession`."""
        message = prepare("send_tx", PUSH_OPTIONS, queue, data, options)
        with telemetry.sending(self._queen._transport, [message]):
            return await sql.execute_async(connection, sql.send(message))

    async def ack_tx(self, connection: object, message: Message) -> None:
        """See `Queen.ack_tx`."""
        popped, source = origin(message)
        earlier = source.expect_ack(popped)
        if not await sql.execute_async(connection, sql.ack(popped, earlier)) and earlier:
            await self._run(functools.partial(source.require_committed, earlier))
            await sql.execute_async(connection, sql.ack(popped))
        source.note_sql_ack(popped, earlier)

    async def wait_for(self, queue: str | JobType[Any], group: str, **options: Unpack[WaitOptions]) -> WaitState:
        """See `Queen.wait_for`."""
        wait = Wait(self._queen._transport, queue, group, options)
        while True:
            if isinstance(state := await self._run(wait.step, _waiting), str):
                return state
            await asyncio.sleep(state)

    async def set_timer(
        self,
        queue: str | JobType[T],
        key: check.Name,
        data: Payload[T],
        *,
        delay: check.Seconds,
        **options: Unpack[MessageOptions],
    ) -> timers.Timer:
        """See `Queen.set_timer`. Timers that are set together, as by `asyncio.gather`, share requests."""
        self._note_loop()
        transport, message = self._queen._transport, timers.timer_message(queue, key, data, delay, options)
        with telemetry.sending(transport, [message]):
            text = timers.timer_operation(message)
            shared = await self._timers.share(message, text)
            return timers.timer_of(shared or (await self._run(lambda: timers.send(transport, [text])))[0])

    configure = _in_thread(Queen.configure)
    set_limits = _in_thread(Queen.set_limits)
    get_limits = _in_thread(Queen.get_limits)
    delete_limits = _in_thread(Queen.delete_limits)
    cancel_timer = _in_thread(Queen.cancel_timer)
    set_schedule = _in_thread(Queen.set_schedule)
    get_schedule = _in_thread(Queen.get_schedule)
    delete_schedule = _in_thread(Queen.delete_schedule)
    get_key = _in_thread(Queen.get_key)
    put_key = _in_thread(Queen.put_key)
    incr_key = _in_thread(Queen.incr_key)
    delete_key = _in_thread(Queen.delete_key)
    request = _in_thread(Queen.request)
    close = _in_thread(Queen.close)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def _note_loop(self) -> None:
        if self._token:
            self._token.note_loop()

    async def _push_chunk(self, bulk: Bulk, chunk: list[Outgoing]) -> None:
        while True:
            try:
                bulk.add(self._queen._producer.get().push(chunk, wait=False), chunk)
                break
            except BufferFullError:
                await asyncio.sleep(_ROOM_POLL)
        for future in bulk.awaited():
            await asyncio.wrap_future(future)

    async def _run(self, job: Callable[[], R], pool: PerProcess[Pool] = background) -> R:
        self._note_loop()
        future: Future[R] = Future()

        def run() -> None:
            if future.set_running_or_notify_cancel():
                try:
                    future.set_result(job())
                except Exception as error:
                    future.set_exception(error)

        # The context has the active trace.
        pool.get().submit(functools.partial(contextvars.copy_context().run, run))
        return await asyncio.wrap_future(future)
