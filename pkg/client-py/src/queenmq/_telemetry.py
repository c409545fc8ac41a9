"""Spans and metrics by OpenTelemetry's messaging conventions, if the application has imported it.

The application's propagators, processors and exporters may raise. That must not change the result of a message.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import cache, partial
from typing import TYPE_CHECKING, Any, NamedTuple

from ._errors import describe, is_a
from ._message import Message
from ._outcome import RetryAfter, unwrapped

if TYPE_CHECKING:
    from ._outgoing import Outgoing
    from ._settings import Settings
    from ._transport import Transport

NOTHING: AbstractContextManager[None] = nullcontext()

End = Callable[[BaseException | None], None]
"""Reports that a message has been sent, or why not."""

_BUCKETS = (0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10)
# The broker's limits on the headers of a message.
_MAX_HEADERS = 64
_MAX_HEADER_BYTES = 8192


class _Instruments(NamedTuple):
    tracer: Any
    duration: Any
    consumed: Any
    sent: Any


def _is_used() -> bool:
    return "opentelemetry.trace" in sys.modules or "opentelemetry.metrics" in sys.modules


@cache
def _instruments() -> _Instruments:
    """Until the application sets its providers, these are proxies that will switch to them."""
    from opentelemetry import metrics, trace

    meter, histogram = metrics.get_meter("queenmq"), ("messaging.process.duration", "s", "The time of a handler.")
    try:
        duration = meter.create_histogram(*histogram, explicit_bucket_boundaries_advisory=_BUCKETS)
    except TypeError:  # Older versions take no advice.
        duration = meter.create_histogram(*histogram)
    return _Instruments(
        trace.get_tracer("queenmq"),
        duration,
        meter.create_counter("messaging.client.consumed.messages", "{message}", "The messages given to handlers."),
        meter.create_counter("messaging.client.sent.messages", "{message}", "The messages that were to be sent."),
    )


def _common(operation: str, queue: str) -> dict[str, Any]:
    return {"messaging.system": "queen", "messaging.operation.name": operation, "messaging.destination.name": queue}


def _of_span(transport: Transport, operation: str, queue: str) -> dict[str, Any]:
    host, port = transport.server
    client = {"messaging.client.id": transport.worker_name, "server.address": host, "server.port": port}
    return _common(operation, queue) | {"messaging.operation.type": operation} | client


def _of_message(partition: str, transaction_id: str) -> dict[str, Any]:
    return {"messaging.destination.partition.id": partition, "messaging.message.id": transaction_id}


def _of_error(error: BaseException | None) -> dict[str, str]:
    """A `RetryAfter` is no failure."""
    if error is None or is_a(error := unwrapped(error), RetryAfter):
        return {}
    return {"error.type": type(error).__name__}


def _end(span: Any, error: BaseException | None) -> None:
    from opentelemetry.trace import StatusCode

    with suppress(Exception):
        if error is not None and (attributes := _of_error(error)):
            span.set_attributes(attributes)
            span.set_status(StatusCode.ERROR, describe(error))
            span.record_exception(error)
    with suppress(Exception):
        span.end()


def _creation_context(headers: dict[str, str]) -> Any:
    from opentelemetry import context, propagate

    with suppress(Exception):
        return propagate.extract(headers, context.Context())
    return context.Context()


def _links(creation_context: Any, attributes: dict[str, Any] | None = None) -> list[Any]:
    from opentelemetry import trace

    sender = trace.get_current_span(creation_context).get_span_context()
    return [trace.Link(sender, attributes)] if sender.is_valid else []


def begin_send(transport: Transport, message: Outgoing) -> End | None:
    """Starts the span of a message, and adds its context to the headers unless they name a trace already."""
    if not _is_used():
        return None
    members, span = message.members, None
    headers, queue = members.get("headers", {}), members["queue"]
    given = any(name.lower() == "traceparent" for name in headers)
    with suppress(Exception):
        from opentelemetry import trace

        attributes = _of_span(transport, "send", queue) | _of_message(members["partition"], members["transactionId"])
        links = _links(_creation_context(headers)) if given else []
        span = _instruments().tracer.start_span(f"send {queue}", None, trace.SpanKind.PRODUCER, attributes, links)
    added: dict[str, str] = {}
    with suppress(Exception):
        from opentelemetry import propagate

        if not given:
            # Without a provider the span has no id, and the active one may be that of a remote caller.
            is_valid = span is not None and span.get_span_context().is_valid
            propagate.inject(added, trace.set_span_in_context(span) if span and is_valid else None)
    if added and (headers := _within_limits(headers, added)):
        members["headers"] = headers

    def end(error: BaseException | None) -> None:
        with suppress(Exception):
            if span is not None:
                _end(span, error)
            _instruments().sent.add(1, _common("send", queue) | _of_error(error))

    return end


def _within_limits(own: dict[str, str], added: dict[Any, Any]) -> dict[str, str]:
    """Adds the headers that are valid and fit. Those that name the trace go first."""
    headers, names = dict(own), {name.lower() for name in own}
    size = sum(len((name + value).encode(errors="replace")) for name, value in own.items())
    for name in sorted(added, key=lambda name: (name != "traceparent", name in ("baggage", "tracestate"))):
        value = added[name]
        if isinstance(name, str) and isinstance(value, str) and name and (name + value).isprintable():
            length = len((name + value).encode())
            if name.lower() not in names and len(headers) < _MAX_HEADERS and size + length <= _MAX_HEADER_BYTES:
                headers[name], size = value, size + length
            elif name == "traceparent":
                break
    return headers


@contextmanager
def _ending(ends: Sequence[End | None]) -> Iterator[None]:
    """Reports the result of the block to each of `ends`."""
    failure = None
    try:
        yield
    except BaseException as error:
        failure = error
        raise
    finally:
        for end in filter(None, ends):
            end(failure)


def sending(transport: Transport, messages: Sequence[Outgoing]) -> AbstractContextManager[None]:
    """Has the spans of messages that the block encodes and sends."""
    return _ending([begin_send(transport, message) for message in messages])


def processing(transport: Transport, messages: list[Message], batch: bool) -> AbstractContextManager[None]:
    """Returns the span of a handler. It links to the sender of each message, and that of a single one is its parent."""
    return _processing(transport, messages, batch) if _is_used() else NOTHING


@contextmanager
def _processing(transport: Transport, messages: list[Message], batch: bool) -> Iterator[None]:
    first, span, token = messages[0], None, None
    with suppress(Exception):
        from opentelemetry import context, trace

        attributes = _of_span(transport, "process", first.queue) | {"messaging.consumer.group.name": first.group}
        if batch:
            parent = context.Context()
            attributes["messaging.batch.message_count"] = len(messages)
            attributes["messaging.destination.partition.id"] = first.partition
            senders = [(_creation_context(m.headers), {"messaging.message.id": m.transaction_id}) for m in messages]
            links = [link for sender in senders for link in _links(*sender)]
        else:
            parent = _creation_context(first.headers)
            attributes |= _of_message(first.partition, first.transaction_id)
            links = _links(parent)
        name = f"process {first.queue}"
        span = _instruments().tracer.start_span(name, parent, trace.SpanKind.CONSUMER, attributes, links)
        token = context.attach(trace.set_span_in_context(span, parent))
    try:
        with _ending([] if span is None else [partial(_end, span)]):
            yield
    finally:
        if token is not None:
            context.detach(token)


def record_call(settings: Settings, delivered: int, seconds: float, status: str, error: BaseException | None) -> None:
    if _is_used():
        with suppress(Exception):
            attributes = _common("process", settings.queue) | {"messaging.consumer.group.name": settings.group}
            attributes |= _of_error(error)
            _instruments().duration.record(seconds, attributes | {"messaging.queen.ack.status": status})
            _instruments().consumed.add(delivered, attributes)
