import type { Schema } from "../../api/client";

const staged = {
  name: "Staged message",
  explanation:
    "This message from a delayed push, queen.send or a schedule could not be stored. Correct the cause, and then redrive it. Redrive a duplicate only if it is meant to be handled as well.",
  redrivable: true,
};

const timer = {
  name: "Timer",
  explanation: "The message of this timer could not be stored. It cannot be redriven, so correct the cause and send it again.",
  redrivable: false,
};

/** Explains a dead letter without an offset, whose message never reached its partition. */
export function origin({ consumerGroup }: Schema<"DeadLetter">) {
  return consumerGroup === "__send__" ? staged : timer;
}
