import type { Schema } from "../../api/client";

const consequence = "No group has received it, and it cannot be redriven. Correct the cause, and send it again.";

/** Explains a dead letter without an offset, whose message never reached its partition. */
export function origin({ consumerGroup }: Schema<"DeadLetter">): { name: string; explanation: string } {
  return consumerGroup === "__send__"
    ? { name: "Staged message", explanation: `This message from queen.send or a schedule could not be stored. ${consequence}` }
    : { name: "Timer", explanation: `The message of this timer could not be stored. ${consequence}` };
}
