"""The limits of the rules for proxies and waits. The scenarios in services/tests/e2e/scenarios cover the rules."""

import asyncio
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from queenmq import AsyncQueen, Queen, UnauthenticatedError, UnavailableError, _contact, _http, _poller, _waits

EMPTY, REJECTED = (204, b""), (401, {"error": "expired"})


def test_a_proxys_404_is_not_a_missing_object(serve):
    queen = Queen(serve(respond=lambda _: (404, {"error": "Not Found"})).url, max_attempts=1)
    for call in (queen.get_schedule, queen.get_limits):
        with pytest.raises(UnavailableError, match="not a broker's; check the url"):
            call("q", "k")


def test_a_401_is_repeated_within_the_attempts_once_the_token_has_worked(serve):
    server = serve((200, {}), respond=lambda _: REJECTED)
    queen = Queen(server.url, max_attempts=2)
    queen.request("GET", "/api/v1/x")
    for call in (
        lambda: queen.push("q", 1),
        lambda: queen.request("POST", "/api/v1/x"),
        lambda: queen.wait_for("q", "g"),
    ):
        with pytest.raises(UnauthenticatedError):
            call()
    assert len(server.requests) == 7


def test_a_consumer_waits_out_rejections_for_a_limited_time(serve, eventually, monkeypatch):
    server = serve(EMPTY, respond=lambda _: REJECTED)
    with pytest.raises(UnauthenticatedError), Queen(server.url).consume("q", print) as consumer:  # noqa: PT012
        eventually(lambda: len(server.requests) > 2)
        assert consumer.health() == {
            "ok": False,
            "running": 0,
            "reason": "q: the last request got HTTP 401 from a broker",
        }
        monkeypatch.setattr(_contact, "_MAX_REJECTED", 0)
        eventually(lambda: not consumer.running)
    assert consumer.health()["reason"] == "stopped by UnauthenticatedError"


def test_an_outage_is_logged_once_in_a_while(serve, eventually, caplog, monkeypatch):
    monkeypatch.setattr(_poller, "_WARN_INTERVAL", 600)
    server = serve(*[(502, b"")] * 3, respond=lambda _: EMPTY)
    with Queen(server.url).consume("q", print):
        eventually(lambda: "pops succeed again" in caplog.text)
        assert caplog.text.count("a pop failed") == 1
        monkeypatch.setattr(_poller, "_WARN_INTERVAL", 0)
        server.script += [(502, b"")] * 2
        eventually(lambda: caplog.text.count("a pop failed") == 3)


def test_failing_acks_leave_the_health_alone_and_explain_a_stop(serve, eventually, caplog):
    popped = dict.fromkeys(["id", "partition", "partitionId", "consumerGroup", "transactionId", "leaseId"], "x")
    acks, accept = [], threading.Event()

    def respond(request):
        if "/ack" not in request.path:
            return EMPTY
        acks.append(consumer.health()["ok"])
        return (200, [{"success": True}]) if accept.is_set() else (503, {"error": "locked"})

    server = serve((200, {"messages": [popped | {"offset": 0, "data": 1}]}), respond=respond)
    consumer = Queen(server.url).consume("q", id)
    with consumer:
        eventually(lambda: len(acks) >= 4)
        assert all(acks)
        consumer.stop(wait=False)
        eventually(lambda: "the stop waits for acks" in caplog.text)
        accept.set()


def test_a_silent_broker_is_unhealthy(serve, eventually, monkeypatch):
    monkeypatch.setattr(_contact, "_MAX_SILENCE", -1)  # A pop waits for one second.
    release = threading.Event()
    with Queen(serve(EMPTY, respond=lambda _: release.wait() and EMPTY).url).consume("q", print) as consumer:
        eventually(lambda: "has had no response" in consumer.health().get("reason", ""))
        release.set()


@pytest.mark.parametrize(("idle", "connections"), [(3, 1), (3.1, 2), (-1, 2)])
def test_an_idle_connection_is_judged_by_the_wall_clock(serve, monkeypatch, idle, connections):
    server = serve()
    queen = Queen(server.url)
    for now in (100, 100 + idle):
        monkeypatch.setattr(_http, "time", type("Clock", (), {"time": lambda now=now: now}))
        queen.request("POST", "/api/v1/x")
    assert len({request.port for request in server.requests}) == connections


@pytest.mark.parametrize("open_requests", [200, 10])
def test_waits_hold_up_no_other_call(serve, eventually, monkeypatch, open_requests):
    monkeypatch.setattr(_waits._open_requests, "get", lambda limit=threading.Semaphore(open_requests): limit)  # noqa: B008
    done = threading.Event()

    def respond(request):
        if not request.path.endswith("/wait"):
            return server.accept(request)
        return 200, {"state": "completed" if done.wait(request.body["timeout"] / 1000) else "timeout"}

    async def main():
        queen = AsyncQueen(server.url)
        waits = asyncio.gather(*(queen.wait_for("q", f"g{n}", timeout=600) for n in range(100)))
        await asyncio.to_thread(eventually, lambda: len({request.path for request in server.requests}) == 100)
        await queen.push("q", 1)
        await queen.request("GET", "/api/v1/x")
        assert sum(bool(r.body and r.body.get("timeout")) for r in server.requests) == min(open_requests, 100)
        done.set()
        assert await waits == ["completed"] * 100

    server = serve(respond=respond)
    asyncio.run(main())


def test_a_wait_lasts_through_an_outage_until_its_timeout(serve):
    began = time.monotonic()
    with pytest.raises(UnavailableError):
        Queen(serve(respond=lambda _: (502, b"")).url, max_attempts=1).wait_for("q", "g", timeout=0.3)
    assert time.monotonic() - began >= 0.3


def test_at_most_64_calls_for_keys_and_timers_are_under_way_and_other_calls_pass_them(serve, eventually):
    released = threading.Event()
    server = serve(respond=lambda request: ("?free" in request.path or released.wait()) and (200, {}))
    queen = Queen(server.url, max_attempts=1, timeout=600)
    paths = [f"/api/v1/{('kv', 'timers', 'schedules')[i % 3]}/q/k" for i in range(80)]
    with ThreadPoolExecutor(len(paths)) as pool:
        try:
            calls = [pool.submit(queen.request, "DELETE", path) for path in paths]
            eventually(lambda: len(server.requests) >= 64)
            queen.request("GET", "/api/v1/x?free")
            with pytest.raises(UnavailableError, match="still waiting"):
                queen.request("GET", "/api/v1/kv/n/k?free", timeout=0.01)
            assert len(server.requests) == 65
        finally:
            released.set()
    assert [call.result() for call in calls] == [{}] * 80
