import { api, expect, expectAccessible, stack, test, unique } from "./support";
import { address } from "./support/page";

async function sqs<T>(action: string, body: object): Promise<T> {
  const response = await fetch(stack().sqsUrl, {
    method: "POST",
    headers: { "content-type": "application/x-amz-json-1.0", "x-amz-target": `AmazonSQS.${action}` },
    body: JSON.stringify(body),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  return JSON.parse(text) as T;
}

test("an SQS queue shows its counts, and deleting its group says that SQS access ends", async ({ page }) => {
  const [queue, dead] = [unique("jobs"), unique("dead")];
  await sqs("CreateQueue", { QueueName: dead });
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: `arn:aws:sqs:us-east-1:000000000000:${dead}`, maxReceiveCount: 5 });
  const url = await sqs<object>("CreateQueue", { QueueName: queue, Attributes: { RedrivePolicy, VisibilityTimeout: "3600" } });
  await api.push(queue, "p", [0, 1, 2, 3, 4, 5]);
  await sqs("SendMessage", { ...url, MessageBody: "later", DelaySeconds: 900 });
  await sqs("ReceiveMessage", { ...url, MaxNumberOfMessages: 2 });
  const { Messages } = await sqs<{ Messages: [{ ReceiptHandle: string }] }>("ReceiveMessage", url);
  await sqs("DeleteMessage", { ...url, ReceiptHandle: Messages[0].ReceiptHandle });

  await page.goto(address("partition", { queue, partition: "p" }));
  await expect(page.getByRole("listitem", { name: "Message #1" })).toContainText("In progress");
  await page.getByRole("link", { name: "#2", exact: true }).click();
  await expect(page.getByRole("table", { name: "Groups" })).toContainText("Completed");

  await page.goto(address("queue", { queue }));
  const section = page.getByRole("region", { name: "SQS" });
  await expect(section).toContainText(/Visible3.*In flight2.*Delayed1/);
  await expect(section).toContainText(`After 5 receives, a message moves to ${dead}.`);
  await expectAccessible(page);

  await page.getByRole("link", { name: "__sqs__" }).click();
  await expect(page.getByText("3 visible messages, 2 in flight and 1 delayed")).toBeVisible();
  await page.getByRole("button", { name: "Delete" }).click();
  const dialog = page.getByRole("dialog");
  await expect(dialog).toContainText("This ends SQS access to 1 queue.");
  await dialog.getByRole("button", { name: "Delete" }).click();
  await expect.poll(() => sqs("GetQueueUrl", { QueueName: queue }).catch(String)).toContain("QueueDoesNotExist");
});
