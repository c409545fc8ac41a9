"""Calls of the API: the choice of a broker, the token, and the rules for what may be repeated."""

from __future__ import annotations

import os
import random
import re
import socket
import ssl
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import cache
from importlib import metadata
from time import monotonic, sleep
from typing import Any, NamedTuple, TypedDict
from urllib.parse import quote, urlencode

import httpx

from . import _check as check
from ._errors import (
    InvalidInputError,
    OutcomeUnknownError,
    QueenError,
    UnansweredError,
    UnauthenticatedError,
    UnavailableError,
    describe,
)
from ._http import MOVING, Http, TlsError
from ._json import decode
from ._message import handling
from ._threads import PerProcess, log

DEFAULT_URL = "http://localhost:6632"
MAX_BACKOFF = 5.0
_MIN_BACKOFF = 0.05
_MAX_RETRY_AFTER = 60.0
_MAX_WORKER_NAME_BYTES = 200
# A broker serves these routes with a few connections, and rejects what waits too long for one, so thousands of calls
# at once would use up their attempts.
_KEY_ROUTES = re.compile(r"/api/v1/(kv|timers|schedules)([/?]|$)")
_MAX_KEY_REQUESTS = 64

Query = Mapping[str, str | int | float | bool | None]


class ClientOptions(TypedDict, total=False):
    """The options of a client."""

    tls: ssl.SSLContext | None
    """The authorities and the client's certificate for `https` URLs."""
    headers: Mapping[str, str] | None
    """Added to every request, for example `x-queen-tenant`."""
    timeout: check.Seconds
    """How long one attempt waits for a connection or a response. The default is 30 seconds."""
    max_attempts: int
    """The attempts of one call. Pushes and consumers keep trying beyond it. The default is 5."""
    delivery_timeout: check.Seconds
    """How long a push is repeated while it fails. Keep it below the queue's dedup window. The default is 2 minutes."""
    max_pending_bytes: int
    """Limits the pushes that wait for their results, with 512 bytes added for each. The default is 128 MiB."""
    worker_name: str | None
    """Names this process to the broker, in at most 200 bytes. The default is `hostname:pid`."""
    transport: httpx.BaseTransport | None
    """Sends the requests, for example through a proxy. It excludes `tls`, and must be created after a fork."""


class Response(NamedTuple):
    json: Any
    """None for a 204."""
    text: str


def route(template: str, *names: object) -> str:
    """Builds a path. Dots are escaped too, because URL parsers remove the names `.` and `..`."""
    return template.format(*(quote(check.name("a name", name), safe="").replace(".", "%2E") for name in names))


def with_query(path: str, query: Query | None) -> str:
    given = {k: str(v).lower() if isinstance(v, bool) else v for k, v in (query or {}).items() if v is not None}
    return f"{path}{'&' if '?' in path else '?'}{urlencode(given)}" if given else path


def retry_wait(failures: int, error: Exception | None = None) -> float:
    """Returns the wait after that many failures in a row. Jitter keeps clients from returning together."""
    if isinstance(error, UnavailableError) and error.retry_after:
        return min(error.retry_after, _MAX_RETRY_AFTER) * random.uniform(1, 1.25)
    return doubling(_MIN_BACKOFF, MAX_BACKOFF, failures, 0.5, 1)


def doubling(first: float, limit: float, n: int, low: float, high: float) -> float:
    """Returns the nth of the waits that double from first up to limit, times a random factor from low to high."""
    return min(first * 2.0 ** min(n - 1, 20), limit) * random.uniform(low, high)


def check_results(results: Any, count: int) -> list[Any]:
    """Checks that a response has one result for each item of its request."""
    if isinstance(results, list) and len(results) == count:
        return results
    raise OutcomeUnknownError(f"the response does not have the {count} results of its request; check the url")


def _base_url(given: object) -> str:
    text = check.name("the url", given).strip()
    try:
        url = httpx.URL(text if "://" in text else f"http://{text}")
    except httpx.InvalidURL:
        url = httpx.URL()
    if "@" in text:
        raise InvalidInputError("the url has a user name; brokers take a token")
    if url.scheme not in ("http", "https") or not url.host or url.query or url.fragment or (url.port or 0) > 65535:
        raise InvalidInputError(f"the url {text!r} is not of the form http(s)://host:port")
    if url.path.rstrip("/").endswith("/api/v1"):
        raise InvalidInputError(f"the url {text!r} must not end in /api/v1, which the client adds")
    return str(url).rstrip("/")


def _header_value(what: str, value: object) -> str:
    # A token that was read from a file often ends in a line break.
    if isinstance(value, str) and value.strip().isascii() and value.strip().isprintable():
        return value.strip()
    raise InvalidInputError(f"{what} must be a str of printable ASCII")


def _worker_name(given: object) -> str:
    name = check.name("worker_name", given)
    if len(name.encode()) > _MAX_WORKER_NAME_BYTES or re.search(r"[\0-\x1f\x7f-\x9f]", name):
        raise InvalidInputError(
            f"worker_name must have at most {_MAX_WORKER_NAME_BYTES} bytes and no control characters"
        )
    return name


def _default_worker_name() -> str:
    host, process = "", f":{os.getpid()}"
    with suppress(OSError):
        host = "".join(filter(str.isprintable, socket.gethostname()))
    return host.encode()[: _MAX_WORKER_NAME_BYTES - len(process)].decode(errors="ignore") + process


@cache
def _user_agent() -> str:
    with suppress(metadata.PackageNotFoundError):
        return f"queenmq-python/{metadata.version('queenmq-client')}"
    return "queenmq-python/0.0.0"  # The source is used without being installed.


def _parse(response: httpx.Response, path: str, idempotent: bool, expect: str | int | None) -> Response:
    path, warning = path.partition("?")[0], response.headers.get("queen-warning")
    if warning and warning != 'unknown parameter "concurrent" is ignored':
        log.warning("the broker warns about a request to %s: %r", path, warning)
    text = response.content.decode(errors="replace")
    if response.status_code == 204 and expect in (None, "messages"):
        return Response(None, text)
    # Only the metrics and the API's description are not JSON. Other text comes from something that is no broker.
    if not path.startswith("/api/") and "json" not in response.headers.get("content-type", ""):
        return Response(text, text)
    try:
        body, problem = decode(text), "is not a broker's"
        if isinstance(expect, int):
            if isinstance(body, list) and len(body) == expect and all(isinstance(each, dict) for each in body):
                return Response(body, text)
        elif expect is None or (isinstance(body, dict) and expect in body):
            return Response(body, text)
    except ValueError:
        problem = "is not JSON"
    error = (QueenError if idempotent else OutcomeUnknownError)(f"the response to {path} {problem}; check the url")
    error._foreign = True
    raise error


class Transport:
    def __init__(self, url: str | Sequence[str], token: str | Callable[[], object] | None, options: ClientOptions):
        check.options("the client", options, ["token", *ClientOptions.__annotations__])
        self._urls = [_base_url(each) for each in (url if isinstance(url, list | tuple) else [url])]
        if not self._urls:
            raise InvalidInputError("the url must name at least one broker")
        tls, own = options.get("tls"), options.get("transport")
        if (
            not isinstance(tls, ssl.SSLContext | None)
            or not isinstance(own, httpx.BaseTransport | None)
            or (tls and own)
        ):
            raise InvalidInputError("give either tls, an ssl.SSLContext, or transport, an httpx.BaseTransport")
        self.timeout = check.seconds("timeout", options.get("timeout", 30), 0.001, check.MAX_DELAY)
        self.max_attempts = check.integer("max_attempts", options.get("max_attempts", max(5, len(self._urls))), 1)
        self.delivery_timeout = check.seconds("delivery_timeout", options.get("delivery_timeout", 120), 0.001)
        self.http = Http(tls, own, any(each.startswith("https:") for each in self._urls))
        self._token = token if callable(token) else _header_value("the token", "" if token is None else token)
        self.max_pending_bytes = check.integer(
            "max_pending_bytes", options.get("max_pending_bytes", 128 << 20), 1, 2**62
        )
        name = None if options.get("worker_name") is None else _worker_name(options["worker_name"])
        self._worker_name = PerProcess(lambda: name or _default_worker_name())
        self._servers = [(u.host, u.port or (443 if u.scheme == "https" else 80)) for u in map(httpx.URL, self._urls)]
        self._headers = {"accept": "application/json", "user-agent": _user_agent()}
        for name, value in (options.get("headers") or {}).items():
            if not re.fullmatch(r"[\w!#$%&'*+.^`|~-]+", name, re.ASCII):
                raise InvalidInputError(f"{name!r} is no header name")
            self._headers[name.lower()] = _header_value(f"the header {name}", value)
        self._key_requests = PerProcess(lambda: threading.Semaphore(_MAX_KEY_REQUESTS))
        self._current = 0
        self._accepted = False  # A broker has accepted a request.

    @property
    def worker_name(self) -> str:
        return self._worker_name.get()

    @property
    def server(self) -> tuple[str, int]:
        """The host and the port of the broker that is in use."""
        return self._servers[self._current]

    def send(
        self,
        method: str,
        path: str,
        body: str | None = None,
        *,
        idempotent: bool = True,
        attempts: int | None = None,
        timeout: float | None = None,
        expect: str | int | None = None,
    ) -> Response:
        """Sends a request until it succeeds or may not be repeated.

        An idempotent one is also repeated after an attempt that may have taken effect. A handler's request waits out
        a suspension of the tenant for as long as its lease lasts, because an error would fail its message.

        `expect` is a member that a broker's response has, or the number of its results.
        """
        left, failures = attempts or self.max_attempts, 0
        source = handling.get() if left > 1 else None
        waits_until = source.expires if source else 0
        while True:
            try:
                with self._turn(path, timeout or self.timeout):
                    return self._attempt(method, path, body, timeout or self.timeout, idempotent, expect)
            except (UnavailableError, UnauthenticatedError) as error:
                if isinstance(error, UnansweredError) and not idempotent:
                    raise OutcomeUnknownError(f"the outcome is unknown: {error}") from error
                left -= error.code not in MOVING or monotonic() > waits_until
                if left <= 0 or (isinstance(error, UnauthenticatedError) and not self.token_may_recover):
                    raise
                failures += 1
                sleep(retry_wait(failures, error))

    @property
    def token_may_recover(self) -> bool:
        """Whether a 401 may come from the rotation of a secret, and not from a token that was never valid."""
        return self._accepted or callable(self._token)

    def queue_options(self, queue: str, attempts: int | None = None, timeout: float | None = None) -> Any:
        path = route("/api/v1/resources/queues/{}?includePartitions=false", queue)
        return self.send("GET", path, attempts=attempts, timeout=timeout, expect="options").json["options"]

    @contextmanager
    def _turn(self, path: str, timeout: float) -> Iterator[None]:
        """The wait has a timeout of its own, because a request that got only the rest of one could end in doubt."""
        places = self._key_requests.get() if _KEY_ROUTES.match(path) else None
        if places and not places.acquire(timeout=timeout):
            raise UnavailableError("earlier calls for keys and timers are still waiting")
        try:
            yield
        finally:
            if places:
                places.release()

    def _attempt(
        self, method: str, path: str, body: str | None, timeout: float, idempotent: bool, expect: str | int | None
    ) -> Response:
        """Sends a request once, and moves to the next broker if this one fails."""
        headers = dict(self._headers)
        if body is not None:
            headers["content-type"] = "application/json"
        if path.startswith("/api/v1/pop"):
            headers["queen-worker"] = quote(self.worker_name, safe="")
        if token := self._current_token():
            headers["authorization"] = f"Bearer {token}"
        broker, limits = self._current, {"timeout": dict.fromkeys(("connect", "read", "write", "pool"), timeout)}
        request = httpx.Request(method, self._urls[broker] + path, headers=headers, content=body, extensions=limits)
        try:
            response = _parse(self.http.exchange(request), path, idempotent, expect)
        except QueenError as error:
            failed = (error.status or 500) >= 500 or (error._foreign and not error._is_blocked and error.status != 429)
            if failed and self._current == broker:
                self._current = (broker + 1) % len(self._urls)
            if isinstance(error, TlsError):
                # Settings that have worked are right, so a certificate is being replaced.
                raise (UnavailableError if self._accepted else QueenError)(str(error)) from error.__cause__
            raise
        self._accepted = True
        return response

    def _current_token(self) -> str:
        if isinstance(self._token, str):
            return self._token
        try:
            token = self._token()
        except Exception as error:
            raise UnavailableError(f"the token function failed: {describe(error)}") from error
        return _header_value("the result of the token function", token)
