import os
from datetime import datetime, timedelta, timezone
from decimal import Decimal

import pytest

import queenmq
from queenmq import InvalidInputError, RollbackError


def test_configure_merges_and_counts_in_seconds(queen, name):
    queen.configure(name, retry_delay=1, namespace="shop", lease_time=timedelta(minutes=2))
    options = queen.configure(name, retry_limit=9, retry_max_delay=1.1)
    given = {"retry_delay": 1, "namespace": "shop", "lease_time": 120, "retry_limit": 9}
    assert options.items() >= (given | {"retry_max_delay": 1.1}).items()
    assert queen.request("GET", f"/api/v1/resources/queues/{name}")["options"]["retryMaxDelay"] == 1100
    assert queen.configure(name, retry_limit=None)["retry_limit"] == 3
    assert queen.configure(name + "-copy", **options) == options
    with pytest.raises(InvalidInputError, match="onExhausted"):
        queen.configure(name, on_exhausted="never")


def test_delays_and_timers_deliver_their_payloads(queen, name, receive):
    queen.push(name, "never", delay=timedelta(hours=1))
    queen.push(name, "never", deliver_at=datetime.now(timezone(timedelta(hours=-5))) + timedelta(hours=1))
    queen.push(name, "delayed", delay=0.05)
    assert queen.set_timer(name, "..", "never", delay=3600).deliver_at > datetime.now(timezone.utc)
    assert [queen.cancel_timer(name, "..") for _ in range(2)] == ["cancelled", "absent"]
    queen.set_timer(name, 7, "never", delay=3600)
    assert queen.set_timer(name, 7, {"é": 2**70}, delay=0, partition="p", headers={"h": "v"}).status == "rescheduled"
    got = {m.partition: (m.data, m.headers.get("h")) for m in receive(name, 2)}
    assert got == {"Default": ("delayed", None), "p": ({"é": 2**70}, "v")}


def test_schedules(queen, name, receive):
    paused = queen.set_schedule(name, "a/b", 1, cron="0 6 * * *", timezone="Europe/Rome", paused=True)
    assert (paused.cron, paused.timezone, paused.every, paused.next_at) == ("0 6 * * *", "Europe/Rome", None, None)
    assert queen.get_schedule(name, "a/b") == paused
    assert queen.set_schedule(name, "a/b", {"n": 1}, every=1, partition="p").next_at.tzinfo
    assert [(m.partition, m.data) for m in receive(name)] == [("p", {"n": 1})]
    for _ in range(2):
        queen.delete_schedule(name, "a/b")
    assert queen.get_schedule(name, "a/b") is None


def test_keys(queen, name):
    assert queen.get_key(name, "k") is None
    first = queen.put_key(name, "k", None, ttl=600, expect=0)
    assert first.applied
    assert queen.get_key(name, "k").value is None
    second = queen.put_key(name, "k", 1, forever=True, expect=0)
    assert (bool(second), second.reason, second.version) == (False, "exists", first.version)
    assert queen.delete_key(name, "k", expect=first.version).applied
    assert (
        queen.incr_key(name, "k", by=Decimal("0.10000000000000000001"), forever=True).text == "0.10000000000000000001"
    )
    assert queen.incr_key(name, "k", max=1, forever=True).reason == "limit"


def test_a_transaction_applies_all_or_nothing(queen, name, receive):
    def commit(expect):
        with queen.transaction() as tx:
            tx.push(name, expect)
            tx.set_timer(name, "t", 0, delay=3600)
            tx.cancel_timer(name, "other")
            tx.put_key(name, "k", {"a": [1]}, forever=True, expect=expect, required=True)
            tx.delete_key(name, "absent")
        return tx.result

    with pytest.raises(RollbackError) as raised:
        commit(7)
    assert raised.value.reason == "kv_precondition"
    assert queen.cancel_timer(name, "t") == "absent"
    result = commit(0)
    assert [key.applied for key in result.keys] == [True, False]
    assert [(m.id, m.data) for m in receive(name)] == [(result.pushes[0].id, 0)]
    assert queen.cancel_timer(name, "t") == "cancelled"


def test_a_new_group_starts_where_it_is_told(queen, name, receive, eventually):
    queen.push(name, 0)
    [first] = receive(name, group="oldest", start_at="oldest")
    got = []
    with queen.consume(name, got.append, group="new", start_at="new"):
        eventually(lambda: queen.push(name, 1) and got)
    assert got[0].data == 1
    assert receive(name, group="later", start_at=first.created_at + timedelta(microseconds=1))[0].data == 1


def test_a_url_with_a_wrong_path_is_named_and_is_no_missing_schedule():
    url = os.environ["QUEEN_SERVER"] + "/queen"
    with pytest.raises(queenmq.NotFoundError, match=f"{url}/api/v1/"):
        queenmq.Queen(url).get_schedule("q", "k")


def test_an_error_about_a_delay_names_the_option(queen, name):
    for call in (lambda: queen.push(name, 1, delay=1e10), lambda: queen.set_timer(name, "k", 1, delay=1e10)):
        with pytest.raises(queenmq.QueenError, match="the option delay"):
            call()


def test_limits_are_set_read_and_deleted(queen, name):
    running = {"max_running": 20, "share_max_running": 3, "share_rate_per_second": 5, "share_burst": 1}
    assert queen.set_limits(name, "a/b", **running) == running
    limits = {"partition_rate_per_second": 2.5, "partition_burst": 2}
    assert queen.set_limits(name, "a/b", partition_rate_per_second=2.5) == limits
    for bad in ({}, {"rate": 1}, {"rate_per_second": 0}, limits | {"rate_per_second": float("nan")}):
        with pytest.raises(InvalidInputError):
            queen.set_limits(name, "a/b", **bad)
    assert queen.get_limits(name, "a/b") == limits
    queen.delete_limits(name, "a/b")
    assert queen.get_limits(name, "a/b") == {}


def test_a_wait_by_offset_tells_the_unordered_messages_of_a_partition_from_the_others(queen, name, receive):
    queen.push(name, 1, partition=7)
    receive(name)
    options = {"partition": 7, "offset": queen.push(name, 2, partition=7, ordered=False).offset, "timeout": 0}
    assert queen.wait_for(name, "__QUEUE_MODE__", **options) == "completed"
    assert queen.wait_for(name, "__QUEUE_MODE__", **options, ordered=False) == "timeout"


def test_a_wait_ends_when_the_group_has_completed_the_message(queen, name, receive):
    pushed = queen.push(name, 1, partition=7)
    assert queen.wait_for(name, "__QUEUE_MODE__", message=pushed, timeout=0) == "timeout"
    receive(name)
    for options in ({"message": pushed}, {"partition": 7, "offset": 0}, {}):
        assert queen.wait_for(name, "__QUEUE_MODE__", **options) == "completed"
    for bad in ({"message": queen.push(name, 2, delay=3600)}, {"partition": None}, {"message": pushed, "offset": 0}):
        with pytest.raises(InvalidInputError):
            queen.wait_for(name, "g", **bad)
