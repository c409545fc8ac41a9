// The options of a queue, as the editor explains them. priority and ttl have no effect and are left out.

import type { Schema } from "../../api/client";

export type Stored = Schema<"LabelledQueueOptions">;

export interface Option {
  /** The name in the API. */
  key: Exclude<keyof Stored, "retryDelayActive" | "maxSizeActive" | "dlqAfterMaxRetries" | "priority" | "ttl">;
  label: string;
  effect: string;
  /** Its type selects the input. */
  default: number | boolean | string;
  unit?: "seconds" | "ms" | "messages" | "retries" | "leases" | "times";
  /** What 0 means. */
  zero?: string;
  min?: number;
  max?: number;
  fractions?: boolean;
  choices?: [value: string, text: string][];
  /** Says why the option has no effect, given the values of the others. */
  inactive?: (value: (key: Option["key"]) => string) => string | false;
}

const needsRetention =
  (key: Option["key"]): Option["inactive"] =>
  (value) =>
    value(key) !== "0" && value("retentionEnabled") === "false" && "This has no effect until you switch retention on.";

const needsDelay =
  (key: Option["key"], unchanged: string): Option["inactive"] =>
  (value) =>
    value(key) !== unchanged && value("retryDelay") === "0" && "This has no effect without a retry delay.";

export const sections: { id: string; title: string; note: string; options: Option[] }[] = [
  {
    id: "delivery",
    title: "Delivery",
    note: "When messages become available, and how long a consumer has for them.",
    options: [
      {
        key: "leaseTime",
        label: "Lease time",
        default: 300,
        unit: "seconds",
        min: 1,
        effect:
          "A batch that is not acknowledged within this time is delivered again. A queue that a push or pop created starts with 60 seconds instead of the default.",
      },
      {
        key: "dedupWindowSeconds",
        label: "Deduplication window",
        default: 3600,
        unit: "seconds",
        zero: "off",
        effect: "For this long, a second push with the same transaction id is dropped as a duplicate.",
      },
      {
        key: "delayedProcessing",
        label: "Delivery delay",
        default: 0,
        unit: "seconds",
        zero: "none",
        effect: "Hides every message for this long after its push.",
      },
      {
        key: "windowBuffer",
        label: "Batching window",
        default: 0,
        unit: "seconds",
        zero: "none",
        effect:
          "Delivers nothing from a partition until its oldest pending message is this old, so that a burst arrives as one batch.",
      },
      {
        key: "minPopWaitTime",
        label: "Wait for a full batch",
        default: 0,
        unit: "ms",
        zero: "none",
        max: 60000,
        effect: "A waiting pop that finds less than a full batch waits this long for more.",
      },
    ],
  },
  {
    id: "failures",
    title: "Failures",
    note: "A message that keeps failing holds up the rest of its partition until it is given up.",
    options: [
      {
        key: "retryLimit",
        label: "Retry limit",
        default: 3,
        unit: "retries",
        effect: "How often a failed message is delivered again to a group. The next failure gives it up.",
      },
      {
        key: "retryDelay",
        label: "Retry delay",
        default: 0,
        unit: "ms",
        zero: "none",
        effect: "How long the partition waits after a failure. Without a delay, a short outage can use up all retries.",
      },
      {
        key: "retryBackoff",
        label: "Backoff factor",
        default: 1,
        unit: "times",
        min: 1,
        fractions: true,
        effect: "Multiplies the delay for each further failure of the same message.",
        inactive: needsDelay("retryBackoff", "1"),
      },
      {
        key: "retryMaxDelay",
        label: "Longest retry delay",
        default: 300000,
        unit: "ms",
        effect: "Limits every retry delay, including the first.",
        inactive: needsDelay("retryMaxDelay", "300000"),
      },
      {
        key: "maxDeliveries",
        label: "Limit of expired leases",
        default: 0,
        unit: "leases",
        zero: "no limit",
        effect: "Gives up a message after this many leases have expired on it, as when it crashes its consumer.",
      },
      {
        key: "onExhausted",
        label: "When a message is given up",
        default: "dlq",
        choices: [
          ["dlq", "Dead-letter it"],
          ["halt", "Halt the partition"],
        ],
        effect: "Dead-lettering lets the group go on. Halting keeps the order, and someone has to retry or skip the message.",
      },
      {
        key: "deadLetterQueue",
        label: "Keep dead letters",
        default: true,
        effect: "If this is off, a message that would be dead-lettered after its last retry is dropped.",
      },
    ],
  },
  {
    id: "retention",
    title: "Retention",
    note: "By default no message is ever deleted. Ages count from the push.",
    options: [
      { key: "retentionEnabled", label: "Retention", default: false, effect: "Switches the next two rules on." },
      {
        key: "retentionSeconds",
        label: "Maximum age",
        default: 0,
        unit: "seconds",
        zero: "off",
        effect: "Deletes older messages, even if they are still pending.",
        inactive: needsRetention("retentionSeconds"),
      },
      {
        key: "completedRetentionSeconds",
        label: "Maximum age once consumed",
        default: 0,
        unit: "seconds",
        zero: "off",
        effect: "Deletes older messages that every group has consumed. A group that has stopped reading keeps them stored.",
        inactive: needsRetention("completedRetentionSeconds"),
      },
      {
        key: "maxWaitTimeSeconds",
        label: "Expiry",
        default: 0,
        unit: "seconds",
        zero: "off",
        effect: "Deletes older messages, pending or not, even while retention is off. They do not become dead letters.",
      },
    ],
  },
  {
    id: "size",
    title: "Size and encryption",
    note: "What the queue accepts, and how it is stored.",
    options: [
      {
        key: "maxSize",
        label: "Limit of pending messages",
        default: 0,
        unit: "messages",
        zero: "no limit",
        effect: "With this many messages pending, pushes are rejected.",
      },
      {
        key: "encryptionEnabled",
        label: "Encrypt payloads",
        default: false,
        effect: "Encrypts new payloads before they are stored. The brokers need QUEEN_ENCRYPTION_KEY.",
      },
    ],
  },
  {
    id: "labels",
    title: "Labels",
    note: "Consumers that pop by label stop reading this queue if you change the label.",
    options: [
      {
        key: "namespace",
        label: "Namespace",
        default: "",
        effect: "Selects this queue in pops, lists and statistics by namespace.",
      },
      { key: "task", label: "Task", default: "", effect: "Selects this queue in pops, lists and statistics by task." },
    ],
  },
];
