// Runs sqs-consumer and the AWS SDK for JavaScript against the broker at SQS_ENDPOINT.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { env } from "node:process";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { QueueDoesNotExist, SQS } from "@aws-sdk/client-sqs";
import { Consumer } from "sqs-consumer";

assert.ok(env.SQS_ENDPOINT, "SQS_ENDPOINT must be set");
const settings = { endpoint: env.SQS_ENDPOINT, maxAttempts: 1 };
const sqs = new SQS(settings);

async function create(suffix = "", attributes = {}) {
  const Attributes = { VisibilityTimeout: "3600", ...attributes };
  return (await sqs.createQueue({ QueueName: randomUUID() + suffix, Attributes })).QueueUrl;
}

// consume runs a consumer until it has deleted count messages, and then aborts its waiting receive.
async function consume(queueUrl, count, options) {
  const consumer = Consumer.create({ sqs, queueUrl, ...options });
  const deleted = [];
  await new Promise((resolve, reject) => {
    consumer.on("error", reject);
    consumer.on("message_processed", (message) => deleted.push(message) === count && resolve(setTimeout(100)));
    consumer.start();
  }).finally(() => consumer.stop({ abort: true }));
  const { Attributes } = await sqs.getQueueAttributes({ QueueUrl: queueUrl, AttributeNames: ["All"] });
  assert.deepEqual([Attributes.ApproximateNumberOfMessages, Attributes.ApproximateNumberOfMessagesNotVisible], ["0", "0"]);
  return deleted;
}

await test("a failed message is received again at once", async () => {
  const QueueUrl = await create();
  const MessageBody = "<é>\r\n\u{1f41d}";
  const MessageAttributes = { bytes: { DataType: "Binary", BinaryValue: new Uint8Array([0, 255]) } };
  await sqs.sendMessage({ QueueUrl, MessageBody, MessageAttributes, DelaySeconds: 1 });
  let attempts = 0;
  const [message] = await consume(QueueUrl, 1, {
    terminateVisibilityTimeout: true,
    messageSystemAttributeNames: ["ApproximateReceiveCount"],
    messageAttributeNames: ["All"],
    handleMessage: async (message) => {
      if (++attempts < 3) throw new Error("try again");
      return message;
    },
  });
  assert.equal(message.Body, MessageBody);
  assert.deepEqual(message.MessageAttributes, MessageAttributes);
  assert.deepEqual(message.Attributes, { ApproximateReceiveCount: "3" });
});

await test("batches of a FIFO queue keep their order", async () => {
  const QueueUrl = await create(".fifo", { FifoQueue: "true", ContentBasedDeduplication: "true" });
  const Entries = [..."abcdefghij"].map((Id) => ({ Id, MessageBody: Id, MessageGroupId: "g" }));
  await sqs.sendMessageBatch({ QueueUrl, Entries });
  const deleted = await consume(QueueUrl, 10, { batchSize: 4, handleMessageBatch: async (messages) => messages });
  assert.equal(deleted.map((message) => message.Body).join(""), "abcdefghij");
});

await test("a heartbeat hides a message", async (t) => {
  const QueueUrl = await create();
  await sqs.sendMessage({ QueueUrl, MessageBody: "slow" });
  const handler = new AbortController();
  const consumer = Consumer.create({
    sqs,
    queueUrl: QueueUrl,
    visibilityTimeout: 3600,
    heartbeatInterval: 1,
    handleMessage: () => once(handler.signal, "abort").then(() => undefined),
  });
  t.after(() => {
    consumer.stop({ abort: true });
    handler.abort();
  });
  consumer.start();
  const [{ ReceiptHandle }] = await once(consumer, "message_received");
  // Ending the timeout by hand keeps the test independent of the machine's speed.
  await sqs.changeMessageVisibility({ QueueUrl, ReceiptHandle, VisibilityTimeout: 0 });
  const name = "ApproximateNumberOfMessagesNotVisible";
  while ((await sqs.getQueueAttributes({ QueueUrl, AttributeNames: [name] })).Attributes[name] !== "1") await setTimeout(100);
  assert.equal((await sqs.receiveMessage({ QueueUrl })).Messages, undefined);
});

await test("errors have their classes", async () => {
  await assert.rejects(sqs.getQueueUrl({ QueueName: randomUUID() }), QueueDoesNotExist);
  const other = new SQS({ ...settings, credentials: { accessKeyId: env.AWS_ACCESS_KEY_ID, secretAccessKey: "wrong" } });
  await assert.rejects(other.listQueues({}), { name: "SignatureDoesNotMatch" });
});
