from contextlib import ExitStack
from unittest.mock import Mock

import pytest

from queenmq import _blocks
from queenmq._dispatcher import Dispatcher
from queenmq._places import Places

SETTINGS = Mock(concurrency=1, lease=60, handler_timeout=None)


@pytest.fixture
def clock(monkeypatch):
    monkeypatch.setattr(_blocks, "monotonic", clock := Mock(return_value=0))
    return clock


@pytest.mark.parametrize(("blocked", "seconds"), [(30, 60), (30.2, 61), (1800, 3600), (1801, 3600)])
def test_a_block_raises_the_lease_for_an_hour(clock, blocked, seconds):
    blocks = _blocks.Blocks(SETTINGS)
    blocks.outlast(blocked)
    clock.return_value = 3599
    assert blocks.lease == seconds
    clock.return_value = 3600
    assert blocks.lease == 60


@pytest.mark.parametrize("measured", [False, True])
@pytest.mark.parametrize(("blocked", "pause"), [(0.75, 0), (0.8, 0.08), (10, 1), (11, 1)])
def test_handlers_pause_after_a_block_unless_other_code_causes_it(clock, monkeypatch, measured, blocked, pause):
    blocks = _blocks.Blocks(SETTINGS)
    monkeypatch.setattr(_blocks.Blocks, "call_began_at", 0.1)
    clock.return_value = blocked
    if measured:
        blocks.measure()
    assert blocks.pause(paused_at=0) == pytest.approx(pause)
    assert blocks.pause(paused_at=0.2) == 0


@pytest.mark.parametrize(("waiting", "counted"), [(256, 0), (257, 1)])
def test_only_so_many_waiting_suspects_leave_their_handlers_to_others(waiting, counted):
    dispatcher = Dispatcher(Mock(), SETTINGS, Places(1), Mock())
    dispatcher.busy = waiting
    with ExitStack() as suspects:
        for _ in range(waiting):
            suspects.enter_context(dispatcher.set_aside())
        assert dispatcher.busy == counted
    assert dispatcher.busy == waiting
