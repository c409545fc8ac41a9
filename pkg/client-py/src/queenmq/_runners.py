"""Calls handlers on threads, or as tasks of an event loop."""

from __future__ import annotations

import asyncio
import contextvars
import inspect
import threading
import traceback
from contextlib import suppress
from functools import partial

from ._claim import Claim
from ._dispatcher import Dispatcher
from ._errors import QueenError
from ._message import Call, handling
from ._threads import Pool
from ._tracing import span_of

_THREAD_POLL = 0.02


def check_finished(result: object) -> None:
    """Fails a message whose handler has only returned its work."""
    if result is not None and (
        inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result)
    ):
        if inspect.iscoroutine(result):
            result.close()
        raise TypeError(
            f"the handler returned a {type(result).__name__} instead of running; async def needs AsyncQueen"
        )


class ThreadRunner:
    def __init__(self, dispatcher: Dispatcher) -> None:
        self._dispatcher = dispatcher
        # Handlers often keep a database connection for each thread, so no other work shares these.
        self._pool = Pool("queenmq-handler", dispatcher.settings.concurrency)

    def serve(self, claim: Claim) -> None:
        self._pool.submit(partial(self._serve, claim))

    def abandon(self) -> None:
        self._pool.add_thread()

    def close(self) -> None:
        self._pool.close()

    def _serve(self, claim: Claim) -> None:
        dispatcher = self._dispatcher
        while call := dispatcher.begin(claim):
            error = self._invoke(claim, call)
            claim.confirm(call)
            if not dispatcher.finish(claim, call, error):
                return

    def _invoke(self, claim: Claim, call: Call) -> BaseException | None:
        settings, token = self._dispatcher.settings, handling.set(claim)
        try:
            messages = claim.deliver(call)
            with span_of(messages[0]):
                check_finished(settings.handler(messages if settings.batches else messages[0]))
        except BaseException as error:
            return error
        finally:
            handling.reset(token)
        return None


def _thread_runs(error: BaseException | None) -> bool:
    """Reports whether a handler was cancelled in `asyncio.to_thread`, and that thread has not returned yet.

    asyncio offers no handle on the thread. But it runs in a context of its own, which nobody else can enter meanwhile.
    """
    while error:
        for frame, _ in traceback.walk_tb(error.__traceback__):
            for value in frame.f_locals.values() if frame.f_code is asyncio.to_thread.__code__ else ():
                try:
                    isinstance(value, contextvars.Context) and value.run(int)
                except RuntimeError:
                    return True
        error = error.__context__
    return False


class TaskRunner:
    """Each call has a task of its own, so that a cancellation and a context variable affect no other."""

    def __init__(self, dispatcher: Dispatcher) -> None:
        self._dispatcher = dispatcher
        self._loop, self._thread = asyncio.get_running_loop(), threading.current_thread()
        self._context = contextvars.copy_context()
        # The loop keeps only weak references. A task has its claim here until it begins.
        self._tasks: dict[asyncio.Task[None], Claim | None] = {}

    def serve(self, claim: Claim) -> None:
        # The threadsafe form costs a system call.
        schedule = (
            self._loop.call_soon if threading.current_thread() is self._thread else self._loop.call_soon_threadsafe
        )
        schedule(self._start, claim, context=self._context)

    def abandon(self) -> None:
        pass

    def close(self) -> None:
        pass

    def _start(self, claim: Claim) -> None:
        task = self._loop.create_task(self._step(claim))
        self._tasks[task] = claim
        task.add_done_callback(self._forget)

    def _forget(self, task: asyncio.Task[None]) -> None:
        if claim := self._tasks.pop(task):
            self._start(claim)  # The task was cancelled before its first step.

    async def _step(self, claim: Claim) -> None:
        """A call begins and finishes with its handler, so that no wait for a blocked loop counts as its time."""
        task, dispatcher = asyncio.current_task(), self._dispatcher
        assert task
        self._tasks[task] = None
        if not (call := dispatcher.begin(claim)):
            return

        def interrupt() -> None:
            call.watched = True  # The handler may catch the CancelledError and return.
            task.cancel()

        call.on_cancel = partial(self._loop.call_soon_threadsafe, interrupt)
        error = await self._invoke(claim, call)
        if isinstance(error, asyncio.CancelledError) and not call.reason:
            # asyncio.run cancels all tasks at its end, and the consumer learns of that within one turn.
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(0)
            if dispatcher.stopping():
                call.reason = QueenError("the consumer is stopping")
        # The message must not be retried beside its thread. The watch limits this wait, as it does for any handler.
        while call.reason and not call.unsettled.locked() and _thread_runs(error):
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(_THREAD_POLL)
        if claim.awaits_commit(call):
            # The check is a request, which must not block the loop.
            dispatcher.spawn(partial(self._confirm, claim, call, error))
        else:
            self._finish(claim, call, error)

    def _confirm(self, claim: Claim, call: Call, error: BaseException | None) -> None:
        claim.confirm(call)
        self._finish(claim, call, error)

    def _finish(self, claim: Claim, call: Call, error: BaseException | None) -> None:
        if self._dispatcher.finish(claim, call, error):
            self.serve(claim)

    async def _invoke(self, claim: Claim, call: Call) -> BaseException | None:
        settings = self._dispatcher.settings
        handling.set(claim)
        try:
            messages = claim.deliver(call)
            messages[0].raise_if_cancelled()
            with span_of(messages[0]):
                result = settings.handler(messages if settings.batches else messages[0])
                check_finished(await result if inspect.isawaitable(result) else result)
        except BaseException as error:
            return error
        return None
