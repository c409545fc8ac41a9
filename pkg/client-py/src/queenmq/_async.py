"""The client for asyncio. Its requests run on the library's threads, so it belongs to no event loop."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import inspect
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Sequence
from concurrent.futures import Future
from contextlib import AbstractAsyncContextManager
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar

from . import _sql as sql
from ._consumer import AsyncConsumer, AsyncOnly
from ._message import Message, T, origin
from ._outcome import Validate
from ._outgoing import PUSH_OPTIONS, Outgoing, PushItem, PushOptions, PushResult, prepare, prepare_item
from ._producer import Results, all_stored, only_result
from ._queen import Queen
from ._settings import ConsumeOptions, Settings
from ._threads import PerProcess, Pool
from ._transaction import Transaction
from ._transport import DEFAULT_URL, ClientOptions

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

P = ParamSpec("P")
R = TypeVar("R")

# Pushes and consumers do not count towards it.
_MAX_CALLS = 64
# A loop that is blocked for this long must not hold up a renewal, so the last token is used again.
_BLOCKED_LOOP = 0.5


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
        self._calls = PerProcess(lambda: Pool("queenmq", _MAX_CALLS))

    async def push(self, queue: str, data: object, **options: Unpack[PushOptions]) -> PushResult:
        """See `Queen.push`. The message of a call that is cancelled is still sent."""
        return only_result(await self._push([prepare("push", PUSH_OPTIONS, queue, data, options)]))

    async def push_many(self, queue: str, messages: Iterable[PushItem]) -> list[PushResult]:
        """See `Queen.push_many`."""
        return all_stored(await self._push([prepare_item(queue, item) for item in messages]))

    def consume(
        self,
        queue: str,
        handler: Callable[[Message[T]], object],
        *,
        validate: Validate[T] = None,
        **options: Unpack[ConsumeOptions],
    ) -> AsyncConsumer:
        """See `Queen.consume`."""
        return AsyncConsumer(
            self._queen._transport, Settings(queue, handler, False, validate, options), self._note_loop
        )

    def consume_batch(
        self,
        queue: str,
        handler: Callable[[list[Message[T]]], object],
        *,
        validate: Validate[T] = None,
        **options: Unpack[ConsumeOptions],
    ) -> AsyncConsumer:
        """See `Queen.consume_batch`."""
        return AsyncConsumer(self._queen._transport, Settings(queue, handler, True, validate, options), self._note_loop)

    def transaction(self) -> AbstractAsyncContextManager[Transaction, None]:
        """See `Queen.transaction`. Use it in `async with`. The methods of the transaction are not awaited."""
        return _AsyncTransaction(self)

    async def send_tx(self, connection: object, queue: str, data: object, **options: Unpack[PushOptions]) -> str | None:
        """See `Queen.send_tx`. `connection` is one of asyncpg or psycopg, or a SQLAlchemy `AsyncSession`."""
        return await sql.execute_async(connection, sql.send(prepare("send_tx", PUSH_OPTIONS, queue, data, options)))

    async def ack_tx(self, connection: object, message: Message) -> None:
        """See `Queen.ack_tx`."""
        popped, source = origin(message)
        earlier = source.expect_ack(popped)
        if not await sql.execute_async(connection, sql.ack(popped, earlier)) and earlier:
            await self._run(functools.partial(source.require_committed, earlier))
            await sql.execute_async(connection, sql.ack(popped))
        source.note_sql_ack(popped, earlier)

    configure = _in_thread(Queen.configure)
    set_limits = _in_thread(Queen.set_limits)
    get_limits = _in_thread(Queen.get_limits)
    delete_limits = _in_thread(Queen.delete_limits)
    wait_for = _in_thread(Queen.wait_for)
    set_timer = _in_thread(Queen.set_timer)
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

    async def _push(self, messages: list[Outgoing]) -> Results:
        self._note_loop()
        return await asyncio.wrap_future(self._queen._producer.get().push(messages))

    async def _run(self, job: Callable[[], R]) -> R:
        self._note_loop()
        future: Future[R] = Future()

        def run() -> None:
            if future.set_running_or_notify_cancel():
                try:
                    future.set_result(job())
                except Exception as error:
                    future.set_exception(error)

        # The context has the active trace.
        self._calls.get().submit(functools.partial(contextvars.copy_context().run, run))
        return await asyncio.wrap_future(future)
