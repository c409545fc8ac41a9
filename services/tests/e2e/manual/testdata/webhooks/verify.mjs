// Reads a request from standard input, and prints whether each secret in the arguments verifies it.
import { json } from "node:stream/consumers";
import { Webhook, WebhookVerificationError } from "standardwebhooks";

const { body, headers } = await json(process.stdin);

function verifies(secret) {
  try {
    new Webhook(secret).verify(body, headers);
    return true;
  } catch (error) {
    if (error instanceof WebhookVerificationError) return false;
    throw error;
  }
}

console.log(JSON.stringify(process.argv.slice(2).map(verifies)));
