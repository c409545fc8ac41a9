import itertools
import re

import pytest

from queenmq import InvalidInputError, JobType, Queen
from queenmq.testing import Recorder, run_handler

MAILS = JobType("mails", int, ordered=False)


def test_an_unordered_push_that_fails_is_repeated_alone(serve):
    server = serve((201, [{"status": "failed", "error": "database"}, {"status": "queued", "message_id": "id"}]))
    Queen(server.url).push_many(MAILS, [{"data": 0}, {"data": 1}])
    assert [[item["payload"] for item in request.body["items"]] for request in server.requests] == [[0, 1], [0]]


def test_a_push_overrides_the_order_of_its_job_type_and_the_two_kinds_are_deduplicated_separately():
    queen = Recorder()
    for ordered in (None, True, False):
        queen.push(MAILS, 1, transaction_id="id", ordered=ordered)
    assert [message.ordered for message in queen.messages] == [False, True]


def test_a_test_message_has_the_order_of_its_job_type():
    seen = []
    run_handler(lambda message: seen.append(message.ordered), [{"data": 1}, {"data": 2, "ordered": True}], job=MAILS)
    assert seen == [False, True]


def test_pops_ask_for_ranges_only_after_an_unordered_message_and_for_longer_ones_while_handlers_are_quick(
    serve, eventually
):
    offsets, sizes = itertools.count(), []

    def respond(request):
        if "/pop/" not in request.path:
            return 200, [{"success": True} for _ in request.body.get("acknowledgments", ())]
        sizes.append(sum(map(int, re.findall(r"unorderedBatch=(\d+)", request.path))))
        names = dict.fromkeys(("id", "partition", "partitionId", "consumerGroup", "leaseId", "transactionId"), "x")
        return 200, {"messages": [names | {"offset": next(offsets), "ordered": False, "data": 1}]}

    with Queen(serve(respond=respond).url).consume("q", lambda _: None, concurrency=1):
        eventually(lambda: max(sizes, default=0) > 1)
    assert sizes[:2] == [0, 1]


def test_ordered_must_be_a_boolean():
    with pytest.raises(InvalidInputError, match="ordered must be True or False"):
        JobType("q", int, ordered="false")
    with pytest.raises(InvalidInputError, match="ordered must be True or False"):
        Recorder().push("q", 1, ordered=0)
