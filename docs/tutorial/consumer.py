import json
import os
import sys
import time
from typing import Any
from urllib.request import urlopen

API = (os.environ.get("QUEEN_SERVER") or "http://localhost:6632") + "/api/v1"


def handle(message: dict[str, Any]) -> None:
    print(f"loyalty {message['partition']}: order {message['data']['id']}", flush=True)


def call(path: str, body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    with urlopen(API + path, data, timeout=40) as response:  # A pop waits 30 s.
        return None if response.status == 204 else json.load(response)


while True:
    try:
        batch = call("/pop/queue/orders?consumerGroup=loyalty&batch=10&wait=true")
        for message in batch["messages"] if batch else []:
            outcome = {"status": "completed"}
            try:
                handle(message)
            except Exception as error:
                outcome = {"status": "failed", "error": repr(error)}
            [ack] = call("/ack", message | outcome)
            if not ack["success"]:
                raise RuntimeError(f"ack rejected: {ack['error']}")
            if outcome["status"] == "failed":
                break
    except Exception as error:
        print(error, file=sys.stderr)
        time.sleep(1)
