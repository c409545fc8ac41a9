"""A Celery application. Usage: PREFIX work, or PREFIX send COUNT COUNTDOWN."""

import os
import sys

import boto3
from celery import Celery

ENDPOINT = os.environ["SQS_ENDPOINT"]
PREFIX, COMMAND, *ARGUMENTS = sys.argv[1:]

sqs = boto3.client("sqs", endpoint_url=ENDPOINT)
app = Celery("tasks", broker=ENDPOINT.replace("http://", "sqs://"))
app.conf.broker_transport_options = {"queue_name_prefix": PREFIX, "is_secure": False}
app.conf.task_acks_late = True
app.conf.worker_prefetch_multiplier = 50


@app.task(bind=True)
def report(task, text):
    """Sends the text to the queue of results, at the second attempt."""
    if task.request.retries == 0:
        raise task.retry(countdown=1)
    sqs.send_message(QueueUrl=PREFIX + "results", MessageBody=text)


if COMMAND == "work":
    app.worker_main(["--quiet", "worker", "--pool=solo", "--concurrency=1"])
else:
    count, countdown = map(int, ARGUMENTS)
    for i in range(count):
        report.apply_async([f"<é> {i}"], countdown=countdown)
