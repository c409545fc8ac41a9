"""These tests need a broker with a sweeper in QUEEN_SERVER, and an application's role in DATABASE_URL.

That role may set the role pg_read_all_settings.
"""

import os
import uuid
from queue import SimpleQueue

import pytest

from queenmq import Queen


@pytest.fixture
def queen():
    with Queen(os.environ["QUEEN_SERVER"]) as client:
        yield client


@pytest.fixture
def name():
    return f"py-{uuid.uuid4()}"


@pytest.fixture
def receive(queen):
    """Returns the next messages of a queue."""

    def run(queue, count=1, **options):
        got = SimpleQueue()
        with queen.consume(queue, got.put, **options):
            return [got.get(timeout=60) for _ in range(count)]

    return run
