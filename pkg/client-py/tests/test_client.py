import asyncio
import functools
import inspect
import os
import pickle
import socket
import ssl
import subprocess
import sys
import time
from datetime import datetime
from pathlib import Path

import pydantic
import pytest

import queenmq
from queenmq import AsyncQueen, InvalidInputError, OutcomeUnknownError, Queen, QueenError, UnavailableError


@pytest.fixture
def dead_url():
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{bound.getsockname()[1]}"


@pytest.mark.parametrize(
    ("failure", "write_is_repeated"),
    [
        (None, False),
        ((500, {}), False),
        ((502, b"<html>"), False),
        ((503, {"error": "moving", "code": "tenant_suspended"}), True),
        ((503, {"error": "starting", "noEffect": True}), True),
        ((503, {"error": "no healthy upstream"}), False),
        ((503, b"no healthy upstream"), True),
        ((503, b"upstream connect error"), False),
        ((404, {"error": "Not Found"}), True),
        ((401, b"<html>"), True),
        ((405, b""), True),
        ((421, b""), True),
        ((429, [{"error": "slow down"}]), True),
        ((408, {}), True),
    ],
)
def test_a_write_is_repeated_only_if_it_had_no_effect(serve, failure, write_is_repeated):
    assert Queen(serve(failure).url).request("GET", "/api/v1/x") == {}
    for method, query in [("POST", None), ("GET", {"autoAck": True})]:
        server = serve(failure)
        if write_is_repeated:
            Queen(server.url).request(method, "/api/v1/x", query=query)
        else:
            with pytest.raises(OutcomeUnknownError):
                Queen(server.url).request(method, "/api/v1/x", query=query)
        assert len(server.requests) == 1 + write_is_repeated


@pytest.mark.parametrize(
    ("status", "kind"),
    [
        (307, QueenError),
        (400, InvalidInputError),
        (401, queenmq.UnauthenticatedError),
        (403, queenmq.ForbiddenError),
        (404, queenmq.NotFoundError),
        (413, InvalidInputError),
    ],
)
def test_a_rejection_is_a_typed_error_that_can_be_pickled(serve, status, kind):
    server = serve((status, {"error": "no", "detail": "because", "code": "no_such_route"}))
    with pytest.raises(kind) as raised:
        Queen(server.url).push("q", 1)
    error = pickle.loads(pickle.dumps(raised.value))
    text = f"no: because (HTTP 404 from {server.url}/api/v1/push)" if status == 404 else f"no: because (HTTP {status})"
    assert (type(error), str(error), error.status, error.code) == (kind, text, status, "no_such_route")
    assert len(server.requests) == 1


def test_attempts_end_and_follow_retry_after(serve):
    server = serve(respond=lambda _: (429, {}, ("retry-after", "1")))
    began = time.monotonic()
    with pytest.raises(UnavailableError) as raised:
        Queen(server.url, max_attempts=2).request("GET", "/api/v1/x")
    assert time.monotonic() - began >= 1
    assert (len(server.requests), raised.value.retry_after) == (2, 1)


def test_the_client_keeps_to_the_broker_that_works(serve, dead_url):
    first, second = serve(), serve()
    queen = Queen([dead_url, first.url.removeprefix("http://") + "/", second.url])
    for _ in range(3):
        queen.request("POST", "/api/v1/x")
    assert (len(first.requests), len(second.requests)) == (3, 0)
    assert len({request.port for request in first.requests}) == 1


def test_a_token_function_is_called_for_every_attempt_and_may_fail(serve):
    server, tokens = serve((429, {})), iter(["a\n", None, "b"])
    Queen([server.url, serve().url], token=lambda: next(tokens) or 1 / 0, headers={"X-Own": "1"}).request(
        "POST", "/api/v1/x"
    )
    assert [(r.headers["authorization"], r.headers["x-own"]) for r in server.requests] == [
        ("Bearer a", "1"),
        ("Bearer b", "1"),
    ]


def test_an_async_client_outlives_its_event_loop(serve):
    async def token():
        return "t"

    server = serve()
    queen = AsyncQueen(server.url, token=token)
    assert asyncio.run(queen.push("q", 1)).status == "queued"
    assert asyncio.run(queen.request("GET", "/api/v1/x")) == {}
    assert [request.headers["authorization"] for request in server.requests] == ["Bearer t"] * 2


def test_both_clients_have_the_same_methods():
    def methods(client):
        return {n: list(inspect.signature(m).parameters) for n, m in vars(client).items() if not n.startswith("_")}

    assert methods(Queen) == methods(AsyncQueen)


def test_tls(serve, tmp_path):
    pem = tmp_path / "server.pem"
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -days 1"
    more = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "keyUsage=digitalSignature,keyCertSign"]
    subprocess.run([*command.split(), *more, "-keyout", pem, "-out", pem], check=True, capture_output=True)
    mutual = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=pem)
    mutual.verify_mode = ssl.CERT_REQUIRED
    mutual.load_cert_chain(pem)
    server, trusting = serve(tls=mutual), ssl.create_default_context(cafile=pem)
    trusting.load_cert_chain(pem)

    assert Queen(server.url, tls=trusting).push("q", 1).status == "queued"
    with pytest.raises(QueenError, match="CERTIFICATE_VERIFY_FAILED") as raised:
        Queen(server.url).push("q", 1)
    assert type(raised.value) is QueenError


def test_the_raw_call_keeps_dots_and_text(serve):
    server = serve((204, b""), (200, b"<html>"), (200, b""))
    queen = Queen(server.url)
    assert queen.request("get", "/api/v1/queues/../a.b?x=1", query={"y": "a b", "z": None}) is None
    assert server.requests[0].path == "/api/v1/queues/%2E%2E/a.b?x=1&y=a+b"
    with pytest.raises(QueenError, match="is not JSON; check the url"):
        queen.request("GET", "/api/v1/x")
    with pytest.raises(OutcomeUnknownError):
        queen.request("POST", "/api/v1/x")


async def handle_async(_):
    pass


class AsyncHandler:
    async def __call__(self, _):
        pass


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda _: Queen("ftp://host"), "not of the form"),
        (lambda _: Queen("http://user:secret@host"), "^the url has a user name; brokers take a token$"),
        (lambda _: Queen("host/api/v1/"), "must not end in /api/v1"),
        (lambda q: q.consume("q", print, validate=pydantic.BaseModel.model_validate_json), "the decoded payload"),
        (lambda q: q.consume("q", print, validate=5), "a class with typed fields, or a function"),
        (lambda _: Queen([]), "at least one broker"),
        (lambda _: Queen(tokn="t"), "no option 'tokn'; its options are token, tls"),
        (lambda _: Queen(token="a\r\nb"), "printable ASCII"),
        (lambda _: Queen(worker_name="é" * 101), "at most 200 bytes"),
        (lambda _: Queen(worker_name="a\nb"), "no control characters"),
        (lambda _: Queen(max_pending_bytes=0), "max_pending_bytes must be"),
        (lambda q: q.consume("q", functools.partial(AsyncHandler())), "needs AsyncQueen"),
        (lambda q: q.worker(middleware=[handle_async]), "must not be with Queen"),
        (lambda _: AsyncQueen().worker(middleware=[print]), "must be async def"),
        (lambda q: q.worker(middleware=print), "a list of functions"),
        (lambda q: q.worker(concurency=1), "no option 'concurency'"),
        (lambda q: q.worker().run(), "has no handler"),
        (lambda q: q.worker().handle(print), "the queue must be"),
        (lambda q: (w := q.worker()).handle("q", print) or w.handle_batch("q", print), "already has a handler"),
        (lambda _: Queen(tls=True), "ssl.SSLContext"),
        (lambda q: q.push("", 1), "the queue must be"),
        (lambda q: q.push("q", 1, partition="\ud800"), "partition must be"),
        (lambda q: q.push("q", 1, transactionId="a"), "its options are partition, ordered, transaction_id"),
        (lambda q: q.push("q", 1, headers={"a": 1}), "names and values are str"),
        (lambda q: q.push("q", 1, delay=float("nan")), "delay must be"),
        (lambda q: q.push("q", 1, deliver_at=datetime.now()), "with a time zone"),
        (lambda q: q.push_many("q", [{"data": 1}, {"id": 1}]), 'payload under "data"'),
        (lambda q: q.consume("q", None), "the handler must be a function"),
        (lambda q: q.consume("q", handle_async), "needs AsyncQueen"),
        (lambda q: q.consume("q", print, concurrency=0), "integer from 1"),
        (lambda q: q.consume("q", print, lease_seconds=0.9), "at least 1 up to 604800"),
        (lambda q: q.consume("q", print, backoff=604801), "up to 604800"),
        (lambda q: q.consume("q", print, validate=handle_async), "not async"),
        (lambda q: q.consume("q", print, start_at="new"), "needs a group"),
        (lambda q: q.consume("q", print, group="g", start_at="end"), '"oldest" or "new"'),
        (lambda q: q.configure("q", retryLimit=1), "its options are .*retry_limit"),
        (lambda q: q.put_key("n", "k", 1), "either ttl or forever"),
        (lambda q: q.set_schedule("q", "k", 1), "either cron or every"),
        (lambda q: q.ack_tx(None, {"id": 1}), "the message that the handler was given"),
        (lambda q: q.send_tx(None, "q", 1), "pass the connection"),
        (lambda q: q.request("DELETE", "/api/v1/resources/queues/"), "a path of escaped names"),
    ],
)
def test_bad_input_is_explained_and_sends_nothing(serve, call, message):
    server = serve()
    with pytest.raises(InvalidInputError, match=message):
        call(Queen(server.url))
    assert not server.requests


def test_a_consumer_that_is_never_started_is_logged(caplog):
    Queen().consume("q", print)
    assert "never started; call its run()" in caplog.text


def test_a_background_consumer_reports_an_outage_and_its_end(serve, eventually, caplog):
    server = serve((503, {}), (204, b""), (400, {"error": "no"}))
    with pytest.raises(InvalidInputError), Queen(server.url).consume("q", print) as consumer:
        eventually(lambda: not consumer.running)
    logged = [record.getMessage().partition(":")[0] for record in caplog.records]
    assert logged[-3:] == [
        "a pop failed and will be repeated",
        "pops succeed again",
        "the consumer stops after an error",
    ]


def test_the_limits_themselves_are_allowed():
    Queen().consume("q", print, concurrency=1, lease_seconds=1, backoff=604800)
    Queen(worker_name="é" * 100).consume("q", print, lease_seconds=604800, backoff=0)


def test_with_instead_of_async_with_is_explained():
    queen = AsyncQueen()
    for manager in (queen, queen.transaction(), queen.consume("q", print)):
        with pytest.raises(TypeError, match="need async with"), manager:
            pass


def test_mypy_matches_payloads_and_handlers(tmp_path):
    (tmp_path / "worker.py").write_text(
        """
from pydantic import BaseModel, TypeAdapter
from typing import TypedDict
from queenmq import AsyncQueen, JobType, Message, PushItem, Queen
from queenmq.testing import Recorder, run_handler
class Order(BaseModel): id: int
class Other(BaseModel): name: str
def bill(message: Message[Order]) -> None: ...
def bill_all(messages: list[Message[Order]]) -> None: ...
def anything(message: Message) -> None: ...
def is_order(data: object) -> bool: return True
Queen().consume("q", bill)
Queen().consume("q", bill, validate=Order, group="g")
Queen().consume("q", bill, validate=TypeAdapter(Order).validate_python)
Queen().consume("q", bill, validate=is_order)
Queen().consume("q", anything, validate=Order)
Queen().consume("q", lambda message: message.data["id"])
Queen().consume("q", bill, validate=Other)  # type: ignore
Queen().consume("q", bill, validate=Other.model_validate)  # type: ignore
AsyncQueen().consume_batch("q", bill_all, validate=Order)
AsyncQueen().consume_batch("q", bill_all, validate=Other)  # type: ignore

class Row(TypedDict): id: int
ORDERS, OTHERS, ROWS = JobType("o", Order, partition=lambda o: o.id), JobType("x", Other), JobType("r", Row)
JobType("o", Order, partition=lambda o: o.name)  # type: ignore
queen, order, other = Queen(), Order(id=1), Other(name="")
items: list[PushItem] = [{"data": 1}, {"data": "a"}]
queen.push_many("q", items)
queen.push_many("q", [{"data": 1}, {"data": "a", "partition": 1}])
queen.push("q", {"anything": [1]})
queen.push(ORDERS, order)
queen.push(ORDERS, other)  # type: ignore
queen.push(ORDERS, {"id": 1})  # type: ignore
queen.push(ROWS, {"id": 1})
queen.push(ROWS, {"id": "1"})  # type: ignore
queen.push(JobType("l", list[int]), [])
queen.push_many(ORDERS, [{"data": order}])
queen.push_many(ORDERS, ({"data": order} for _ in "ab"))
queen.push_many(ROWS, [{"data": {"id": 1}}])
queen.push_many(ORDERS, [{"data": other}])  # type: ignore
queen.send_tx(None, ORDERS, other)  # type: ignore
queen.set_timer(ORDERS, "k", other, delay=1)  # type: ignore
queen.set_schedule(ORDERS, "k", other, every=1)  # type: ignore
Recorder().push(ORDERS, other)  # type: ignore
with queen.transaction() as tx:
    tx.push(ORDERS, order)
    tx.push(ORDERS, other)  # type: ignore
queen.consume(ORDERS, bill)
queen.consume(OTHERS, bill)  # type: ignore
queen.worker().handle(ORDERS, bill)
queen.worker().handle(ORDERS, anything)
queen.worker().handle(OTHERS, bill)  # type: ignore
queen.worker().handle(ORDERS)(bill)
queen.worker().handle("q")(bill)
queen.worker().handle(OTHERS)(bill)  # type: ignore
AsyncQueen().worker().handle_batch(ORDERS, bill_all)
AsyncQueen().worker().handle_batch(ORDERS, bill)  # type: ignore
run_handler(bill, [{"data": order}], job=ORDERS)
run_handler(bill, [], job=OTHERS)  # type: ignore
async def main() -> None:
    await AsyncQueen().push(ORDERS, other)  # type: ignore
    await AsyncQueen().set_timer(ORDERS, "k", order, delay=1)
    await AsyncQueen().set_timer(ROWS, "k", {"id": 1}, delay=1)
    await AsyncQueen().set_timer(ORDERS, "k", other, delay=1)  # type: ignore
"""
    )
    command = [sys.executable, "-m", "mypy", "--strict", "worker.py"]  # which reports an unused ignore
    source = {"MYPYPATH": str(Path(queenmq.__file__).parent.parent)}
    run = subprocess.run(command, cwd=tmp_path, env=os.environ | source, capture_output=True, text=True, check=False)
    assert run.returncode == 0, run.stdout + run.stderr
