"""Starts and stops consumers."""

from __future__ import annotations

import asyncio
import inspect
import math
import threading
import weakref
from collections.abc import Awaitable, Callable, Generator
from concurrent.futures import Future
from contextlib import ExitStack
from time import sleep
from typing import TYPE_CHECKING, Any

from . import _check as check
from ._dispatcher import Dispatcher, Runner
from ._errors import InvalidInputError
from ._message import handling
from ._runners import TaskRunner, ThreadRunner
from ._settings import Settings
from ._signals import stopped_by_signals
from ._transport import Transport
from ._watch import Watch

if TYPE_CHECKING:
    from typing_extensions import Self

# A wait without a timeout cannot be interrupted on Windows.
_JOIN_INTERVAL = 0.1


class _Base:
    def __init__(self, transport: Transport, settings: Settings) -> None:
        self._dispatcher = Dispatcher(transport, settings)
        self._thread: threading.Thread | None = None
        self._ended: Future[None] = Future()
        self._ended.set_running_or_notify_cancel()
        self._unused = weakref.finalize(self, settings.log, "warning", "a consumer was never started; call its run()")

    @property
    def running(self) -> bool:
        """True from the start until a stop begins, also one after an error. A health check can read it."""
        return self._thread is not None and not self._dispatcher.stopping()

    def _start(self, runner: Callable[[Dispatcher], Runner]) -> None:
        if not self._unused.detach():
            raise InvalidInputError("the consumer has already been started; make a new one")
        self._dispatcher.runner = runner(self._dispatcher)
        thread = threading.Thread(target=self._watch, name="queenmq-watch", daemon=True)
        thread.start()
        self._thread = thread

    def _watch(self) -> None:
        try:
            Watch(self._dispatcher).run()
        except Exception as error:
            self._dispatcher.fail(error)
        finally:
            self._dispatcher.runner.close()
            self._ended.set_result(None)

    def _request_stop(self, timeout: check.Seconds | None) -> None:
        self._dispatcher.stop(math.inf if timeout is None else check.seconds("the timeout of stop", timeout, 0))

    def _raise_failure(self) -> None:
        if self._dispatcher.failure is not None:
            raise self._dispatcher.failure


class Consumer(_Base):
    """Calls a handler on threads. `run()` starts it, and so does `with consumer:` for the length of the block."""

    def __init__(self, transport: Transport, settings: Settings) -> None:
        if inspect.iscoroutinefunction(settings.handler):
            raise InvalidInputError("an async def handler needs AsyncQueen")
        super().__init__(transport, settings)

    def run(self) -> None:
        """Consumes until `stop()`, SIGTERM or Ctrl-C, and returns when all results are written.

        A second signal cancels the running handlers. Outages are waited out, but an error that would last, such as a
        rejected token, stops the consumer and is raised. Signals reach only a call on the main thread.
        """
        run_all(self)

    def stop(self, timeout: check.Seconds | None = None, *, wait: bool = True) -> None:
        """Pops no more, lets running handlers finish, and hands back the messages that were not begun.

        It waits for that, unless a handler calls it. Pass `wait=False` in a signal handler, because the code that it
        interrupts may hold a lock. After `timeout`, running handlers are cancelled and get 5 more seconds.
        """
        self._request_stop(timeout)
        while wait and self._thread and self._thread.is_alive() and not handling.get():
            self._thread.join(_JOIN_INTERVAL)

    def __enter__(self) -> Self:
        self._start(ThreadRunner)
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        self._raise_failure()


def run_all(*consumers: Consumer) -> None:
    """Is `Consumer.run` for several consumers. When one stops, all do."""
    if not consumers or not all(isinstance(consumer, Consumer) for consumer in consumers):
        raise InvalidInputError("run_all takes one or more consumers of Queen; use asyncio.gather for AsyncQueen")
    dispatchers = [consumer._dispatcher for consumer in consumers]
    with stopped_by_signals(dispatchers), ExitStack() as running:
        try:
            for consumer in consumers:
                running.enter_context(consumer)
            while not any(dispatcher.stopping() for dispatcher in dispatchers):
                sleep(_JOIN_INTERVAL)
        finally:
            for dispatcher in dispatchers:
                dispatcher.stop()


class AsyncOnly:
    """Explains a `with` that lacks its `async`. Type checkers do not see the methods, so they still report it."""

    if not TYPE_CHECKING:

        def __enter__(self, *_: object) -> None:
            raise TypeError("AsyncQueen, its consumers and its transactions need async with, and not with")

        __exit__ = __enter__


class AsyncConsumer(_Base, AsyncOnly):
    """Calls a handler in tasks. `await run()` starts it, and so does `async with consumer:` for the block."""

    def __init__(self, transport: Transport, settings: Settings, on_start: Callable[[], None]) -> None:
        super().__init__(transport, settings)
        self._on_start = on_start

    async def run(self) -> None:
        """Is `Consumer.run` for asyncio. Cancelling it stops the consumer as `stop()` does."""
        with stopped_by_signals([self._dispatcher]):
            async with self:
                await asyncio.wrap_future(self._ended)

    def stop(self, timeout: check.Seconds | None = None) -> Awaitable[None]:
        """Begins the stop of `Consumer.stop`. Await the result to wait for its end."""
        self._request_stop(timeout)
        return _Ended(self._ended if self._thread else None)

    async def __aenter__(self) -> Self:
        self._on_start()
        self._start(TaskRunner)
        return self

    async def __aexit__(self, *_: object) -> None:
        try:
            await self.stop()
        except asyncio.CancelledError:
            # A second cancellation, or the first during a stop: the results must still be written.
            await self.stop(0)
            raise
        self._raise_failure()


class _Ended:
    """Unlike a coroutine, it does not warn if it is never awaited."""

    def __init__(self, future: Future[None] | None) -> None:
        self._future = future

    def __await__(self) -> Generator[Any, None, None]:
        if self._future and not handling.get():
            yield from asyncio.wrap_future(self._future).__await__()
