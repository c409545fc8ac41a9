import dataclasses

from queenmq import RollbackError
from queenmq.testing import Recorder


def rolled_back(q, n, add):
    try:
        with q.transaction() as tx:
            tx.delete_key(n, "count")
            add(tx)
    except RollbackError as error:
        return error.reason


def comparable(result):
    if not dataclasses.is_dataclass(result):
        return result
    return {name: bool(value) if name in ("version", "deliver_at") else value for name, value in vars(result).items()}


def results(q, n):
    return [
        q.get_key(n, "k"),
        q.delete_key(n, "k"),
        q.put_key(n, "k", 1, forever=True, expect=5),
        q.put_key(n, "k", "a", forever=True, expect=0),
        q.put_key(n, "k", "b", forever=True, expect=0),
        q.put_key(n, "k", "b", forever=True, expect=2**40),
        q.put_key(n, "k", "c", forever=True, expect=q.get_key(n, "k").version),
        q.incr_key(n, "k", forever=True),
        q.incr_key(n, "count", forever=True, by=2, max=3),
        q.incr_key(n, "count", forever=True, by=2, max=3),
        q.incr_key(n, "new", forever=True, by=9, max=5),
        q.push(n, 1, transaction_id=1).status,
        q.push(n, 1, transaction_id=1).status,
        rolled_back(q, n, lambda tx: tx.delete_key(n, "none", required=True)),
        rolled_back(q, n, lambda tx: tx.delete_key(n, "count")),
        rolled_back(q, n, lambda tx: tx.push(n, 1, transaction_id=1)),
        q.get_key(n, "count"),
        q.delete_key(n, "k"),
        q.get_key(n, "k"),
        q.set_timer(n, "a/b", "é", delay=3600),
        q.set_timer(n, "a/b", 2, delay=3600),
        q.cancel_timer(n, "a/b"),
        q.cancel_timer(n, "a/b"),
        q.set_schedule(n, "s", 1, every=60, paused=True),
        q.get_schedule(n, "s"),
        q.delete_schedule(n, "s"),
        q.get_schedule(n, "s"),
    ]


def test_pushes_keys_timers_and_schedules_give_the_results_of_a_broker(queen, name):
    recorder = Recorder()
    assert [*map(comparable, results(recorder, name))] == [*map(comparable, results(queen, name))]
    assert next(each["payload"] for each in recorder.operations if each["op"] == "schedule") == "é"
