from contextlib import ExitStack
from unittest.mock import Mock

import pytest

from queenmq import _lease
from queenmq._dispatcher import Dispatcher
from queenmq._places import Places


@pytest.mark.parametrize(("blocked", "seconds"), [(30, 60), (30.2, 61), (1800, 3600), (1801, 3600)])
def test_a_block_raises_the_lease_for_an_hour(monkeypatch, blocked, seconds):
    clock, lease = Mock(return_value=0), _lease.LeaseTime(60)
    monkeypatch.setattr(_lease, "monotonic", clock)
    lease.note_block(blocked)
    clock.return_value = 3599
    assert lease.seconds == seconds
    clock.return_value = 3600
    assert lease.seconds == 60


@pytest.mark.parametrize(("waiting", "counted"), [(256, 0), (257, 1)])
def test_only_so_many_waiting_suspects_leave_their_handlers_to_others(waiting, counted):
    dispatcher = Dispatcher(Mock(), Mock(concurrency=1, lease=60), Places(1), Mock())
    dispatcher.busy = waiting
    with ExitStack() as suspects:
        for _ in range(waiting):
            suspects.enter_context(dispatcher.set_aside())
        assert dispatcher.busy == counted
    assert dispatcher.busy == waiting
