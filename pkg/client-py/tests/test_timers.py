"""Timers that tasks set together."""

import asyncio

import pytest

from queenmq import AsyncQueen, InvalidInputError, OutcomeUnknownError, Timer


def accept(request):
    """The year of each result is 2000 plus the number in its payload."""
    years = [2000 + operation["payloadJson"]["n"] for operation in request.body["operations"]]
    return 200, {"results": [{"ok": True, "status": "scheduled", "deliverAt": f"{y}-01-01T00:00:00Z"} for y in years]}


def set_all(server, keys, text=""):
    async def main():
        queen = AsyncQueen(server.url)
        calls = [queen.set_timer("q", key, {"n": n, "text": text}, delay=1) for n, key in enumerate(keys)]
        return await asyncio.gather(*calls, return_exceptions=True)

    return asyncio.run(main())


def sizes(server):
    return [len(request.body["operations"]) for request in server.requests]


@pytest.mark.parametrize(
    ("keys", "length", "expected"),
    [
        ("a", 0, [1]),
        (range(600), 0, [256, 256, 88]),
        ("abcab", 0, [3, 2]),
        ("abcd", 100_000, [2, 2]),
        ("ab", 300_000, [1, 1]),
    ],
)
def test_they_share_requests_and_each_gets_its_own_result(serve, keys, length, expected):
    server = serve(respond=accept)
    assert [timer.deliver_at.year - 2000 for timer in set_all(server, keys, "x" * length)] == list(range(len(keys)))
    assert sizes(server) == expected


def test_one_that_is_rejected_fails_alone(serve):
    server = serve(respond=lambda request: (400, {"error": "no"}) if '"bad"' in request.text else accept(request))
    assert list(map(type, set_all(server, ["a", "bad", "c"]))) == [Timer, InvalidInputError, Timer]


def test_those_whose_response_is_lost_are_not_repeated_and_later_ones_are_still_sent(serve):
    server = serve(None, respond=accept)
    assert list(map(type, set_all(server, "abab"))) == [OutcomeUnknownError, OutcomeUnknownError, Timer, Timer]
    assert sizes(server) == [2, 1, 1]
