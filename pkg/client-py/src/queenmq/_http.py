"""One exchange with a broker, and what its failure means."""

from __future__ import annotations

import contextlib
import json
import ssl
import time
from email.utils import parsedate_to_datetime
from functools import cached_property
from typing import Any

import httpx

from . import _errors as errors
from ._threads import PerProcess

MOVING = ("tenant_suspended", "cell_unavailable")
"""The codes that a tenant gets while it moves to another cell."""

# The codes of a 503 for a request that no broker has run.
_WITHOUT_EFFECT = (*MOVING, "jwks_unavailable", "owner_moved", "ephemeral_disabled")
_ERRORS = {
    400: errors.InvalidInputError,
    401: errors.UnauthenticatedError,
    403: errors.ForbiddenError,
    404: errors.NotFoundError,
    413: errors.InvalidInputError,
}
_NOT_TLS = ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE", "PACKET_LENGTH_TOO_LONG")
_MAX_IDLE_CONNECTIONS = 32


class Http:
    """Gives each request a connection of its own, so that a long poll never makes an ack wait for one.

    It uses httpx's transports and not its client, which would log every poll.
    """

    def __init__(self, tls: ssl.SSLContext | None, own: httpx.BaseTransport | None, secure: bool) -> None:
        self._tls, self._own, self._secure = tls, own, secure
        self._idle: PerProcess[list[httpx.BaseTransport]] = PerProcess(list)

    @cached_property
    def _context(self) -> ssl.SSLContext:
        # Loading the usual authorities takes longer than a request.
        return self._tls or (httpx.create_ssl_context() if self._secure else ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))

    def exchange(self, request: httpx.Request) -> httpx.Response:
        """Returns a 2xx response with its body."""
        idle = self._idle.get()
        try:
            transport = self._own or idle.pop()
        except IndexError:
            transport = httpx.HTTPTransport(verify=self._context)
        try:
            with contextlib.closing(transport.handle_request(request)) as response:
                response.read()
        except httpx.RequestError as error:
            raise _connection_error(request.url, error) from error
        finally:
            if not self._own:
                idle.append(transport) if len(idle) < _MAX_IDLE_CONNECTIONS else transport.close()
        if not response.is_success:
            raise _response_error(request.url, response)
        return response

    def close(self) -> None:
        with contextlib.suppress(IndexError):
            while True:
                self._idle.get().pop().close()


def _connection_error(url: httpx.URL, error: httpx.RequestError) -> errors.QueenError:
    message = f"no response from {url.scheme}://{url.netloc.decode()}: {type(error).__name__}: {error}"
    cause: BaseException | None = error
    while cause and not isinstance(cause, ssl.SSLError):
        cause = cause.__cause__ or cause.__context__
    reason = getattr(cause, "reason", None) or ""
    if isinstance(cause, ssl.SSLCertVerificationError) or reason in _NOT_TLS:
        return errors.QueenError(message)
    unsent = isinstance(error, httpx.ConnectError | httpx.ConnectTimeout | httpx.PoolTimeout | httpx.ProxyError)
    # With TLS 1.3, a client learns that its certificate was rejected only when it reads.
    rejected = "ALERT" in reason and any(word in reason for word in ("CERT", "_CA", "HANDSHAKE"))
    return errors.UnavailableError(message) if unsent or rejected else errors.UnansweredError(message)


def _response_error(url: httpx.URL, response: httpx.Response) -> errors.QueenError:
    body: dict[str, Any] = {}
    # A failed push or ack keeps its array of results, and the response of a proxy need not be JSON.
    with contextlib.suppress(ValueError, TypeError, IndexError):
        parsed = json.loads(response.content)
        body = dict(parsed[0] if isinstance(parsed, list) else parsed)
    status, code, location = response.status_code, body.get("code"), response.headers.get("location")
    parts = [body.get("error") or "the request failed", body.get("detail"), location and f"it redirects to {location}"]
    origin = f" from {url}" if status == 404 else ""
    message = f"{': '.join(dict.fromkeys(str(part) for part in parts if part))} (HTTP {status}{origin})"
    if status < 500 and "delayMs" in message:
        message += "; delayMs is the option delay, in milliseconds"
    if status < 500 and status not in (408, 429):
        return _ERRORS.get(status, errors.QueenError)(message, status=status, code=code)
    kind = errors.UnansweredError if status >= 500 and code not in _WITHOUT_EFFECT else errors.UnavailableError
    error = (errors.QueueFullError if code == "queue_full" else kind)(message, status=status, code=code)
    after = response.headers.get("retry-after", "")
    with contextlib.suppress(ValueError):
        wait = int(after) if after.isdigit() else parsedate_to_datetime(after).timestamp() - time.time()
        error.retry_after = wait if wait > 0 else None
    return error
