"""Calls every action that the boto3 of Debian 12 knows, which is all but the move tasks."""

import hashlib
import json
import os
import unittest
import urllib.request
import uuid

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

SETTINGS = {
    "endpoint_url": os.environ["SQS_ENDPOINT"],
    "config": Config(retries={"max_attempts": 0}),
}
sqs = boto3.resource("sqs", **SETTINGS)
client = sqs.meta.client


def create(suffix="", **attributes):
    return sqs.create_queue(
        QueueName=uuid.uuid4().hex + suffix,
        Attributes={"VisibilityTimeout": "3600", **attributes},
    )


def receive(queue):
    return queue.receive_messages(
        MaxNumberOfMessages=10, AttributeNames=["All"], MessageAttributeNames=["All"]
    )


class Checks(unittest.TestCase):
    def test_queue(self):
        name = uuid.uuid4().hex
        queue = sqs.create_queue(QueueName=name, tags={"kept": "a", "old": "b"})
        self.assertEqual(sqs.get_queue_by_name(QueueName=name), queue)
        other = sqs.create_queue(QueueName=name + "2")
        self.assertEqual(list(sqs.queues.filter(QueueNamePrefix=name).page_size(1)), [queue, other])

        client.tag_queue(QueueUrl=queue.url, Tags={"new": ""})
        client.untag_queue(QueueUrl=queue.url, TagKeys=["old"])
        tags = client.list_queue_tags(QueueUrl=queue.url)["Tags"]
        self.assertEqual(tags, {"kept": "a", "new": ""})

        queue.add_permission(Label="a", AWSAccountIds=["111122223333"], Actions=["SendMessage"])
        self.assertEqual(json.loads(queue.attributes["Policy"])["Statement"][0]["Sid"], "a")
        queue.remove_permission(Label="a")
        self.assertNotIn("Policy", queue.attributes)

        queue.set_attributes(Attributes={"DelaySeconds": "5"})
        with self.assertRaises(client.exceptions.QueueNameExists):
            sqs.create_queue(QueueName=name, Attributes={"DelaySeconds": "0"})
        queue.delete()
        with self.assertRaises(client.exceptions.QueueDoesNotExist):
            queue.reload()

    def test_message(self):
        queue = create()
        body = " <a href='x'>&amp;\"]]>\r\n\t\u0085é\U0001f41d+% "
        attributes = {
            "text": {"DataType": "String.html", "StringValue": body},
            "bytes": {"DataType": "Binary", "BinaryValue": bytes(range(256))},
        }
        sent = queue.send_message(MessageBody=body, MessageAttributes=attributes)
        [message] = receive(queue)
        self.assertEqual(message.message_id, sent["MessageId"])
        self.assertEqual(message.body, body)
        self.assertEqual(message.md5_of_body, hashlib.md5(body.encode()).hexdigest())
        self.assertEqual(message.message_attributes, attributes)
        self.assertEqual(message.md5_of_message_attributes, sent["MD5OfMessageAttributes"])

        message.change_visibility(VisibilityTimeout=0)
        [message] = receive(queue)
        self.assertEqual(message.attributes["ApproximateReceiveCount"], "2")
        message.delete()
        self.assertEqual(queue.attributes["ApproximateNumberOfMessagesNotVisible"], "0")
        self.assertNotIn("Messages", client.receive_message(QueueUrl=queue.url))

    def test_batches_and_dead_letters(self):
        dead = create(".fifo", FifoQueue="true")
        policy = {"deadLetterTargetArn": dead.attributes["QueueArn"], "maxReceiveCount": "1"}
        queue = create(".fifo", FifoQueue="true", RedrivePolicy=json.dumps(policy))
        self.assertEqual(list(dead.dead_letter_source_queues.all()), [queue])
        sent = queue.send_messages(Entries=[
            {"Id": i, "MessageBody": i, "MessageGroupId": "g", "MessageDeduplicationId": i}
            for i in "ab"
        ])
        a, b = receive(queue)
        self.assertEqual(b.attributes["SequenceNumber"], sent["Successful"][1]["SequenceNumber"])

        deleted = queue.delete_messages(Entries=[
            {"Id": "a", "ReceiptHandle": a.receipt_handle}, {"Id": "bad", "ReceiptHandle": "<x>"},
        ])
        self.assertEqual(deleted["Successful"], [{"Id": "a"}])
        self.assertEqual(
            [(f["Id"], f["Code"], f["SenderFault"]) for f in deleted["Failed"]],
            [("bad", "ReceiptHandleIsInvalid", True)],
        )
        changed = queue.change_message_visibility_batch(Entries=[
            {"Id": "b", "ReceiptHandle": b.receipt_handle, "VisibilityTimeout": 0},
        ])
        self.assertEqual(changed["Successful"], [{"Id": "b"}])
        self.assertEqual(receive(queue), [])
        self.assertEqual([message.body for message in receive(dead)], ["b"])
        dead.purge()
        self.assertEqual(dead.attributes["ApproximateNumberOfMessagesNotVisible"], "0")

    @unittest.skipIf(client.meta.service_model.protocol != "query", "needs the Query protocol")
    def test_presigned_url(self):
        queue = create()
        parameters = {"QueueUrl": queue.url, "MessageBody": "a b/é"}
        url = client.generate_presigned_url("send_message", parameters, HttpMethod="GET")
        urllib.request.urlopen(url).close()
        self.assertEqual([message.body for message in receive(queue)], ["a b/é"])

    def test_wrong_secret(self):
        key = os.environ["AWS_ACCESS_KEY_ID"]
        other = boto3.client("sqs", aws_access_key_id=key, aws_secret_access_key="x", **SETTINGS)
        with self.assertRaisesRegex(ClientError, "SignatureDoesNotMatch"):
            other.list_queues()


unittest.main(warnings="ignore")
