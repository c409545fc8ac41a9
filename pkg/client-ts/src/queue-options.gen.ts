// Code generated from services/internal/wire/queue_options.yaml by make generate. DO NOT EDIT.

/** The options of a queue, with the names and units of the API. */
export interface QueueOptions {
  /** A label that selects queues in GET /api/v1/pop, in listings and in statistics. */
  namespace?: string | null;
  /** A label that selects queues in GET /api/v1/pop, in listings and in statistics. */
  task?: string | null;
  /** How long a consumer has to acknowledge a message. In whole seconds. */
  leaseTime?: number | null;
  /** How long a transaction id is rejected as a duplicate. 0 or less turns that off. In whole seconds. */
  dedupWindowSeconds?: number | null;
  /** Hides every message for this long after its push. For a delay per message, use a timer. In whole seconds. */
  delayedProcessing?: number | null;
  /** Holds a partition back until its oldest unconsumed message is this old, so that a burst arrives as one batch. In whole seconds. */
  windowBuffer?: number | null;
  /** Lets a pop that finds fewer than batch messages wait this long for more. It applies to pops of a whole queue with wait=true and a batch above 1. It is clamped to between 0 and one minute. In whole milliseconds. */
  minPopWaitTime?: number | null;
  /** How often a message is redelivered after failed, per group. The next failure gives it up. */
  retryLimit?: number | null;
  /** How long the partition waits after a failed ack. 0 means not at all. In whole milliseconds. */
  retryDelay?: number | null;
  /** Multiplies the delay for each further failure of the same message. Above 1, delays have 10 % jitter. */
  retryBackoff?: number | null;
  /** The longest retry delay. It also limits the first one. In whole milliseconds. */
  retryMaxDelay?: number | null;
  /** How many leases may expire on one message before it is given up. 0 means no limit. */
  maxDeliveries?: number | null;
  /** What happens to a message that is given up: dlq dead-letters it, and halt halts its partition for the group. */
  onExhausted?: "dlq" | "halt" | null;
  /** If both this and dlqAfterMaxRetries are false, a message with no retry left is dropped instead of dead-lettered. An ack with dlq always dead-letters. */
  deadLetterQueue?: boolean | null;
  /** The same as deadLetterQueue. Either one is enough. */
  dlqAfterMaxRetries?: boolean | null;
  /** With this many messages pending, pushes are rejected with 429. The limit is soft, and 0 means none. */
  maxSize?: number | null;
  /** Turns retentionSeconds and completedRetentionSeconds on. */
  retentionEnabled?: boolean | null;
  /** Deletes messages older than this, whether or not they were consumed. 0 means never. In whole seconds. */
  retentionSeconds?: number | null;
  /** Deletes messages older than this that every group has consumed. The age counts from the push. 0 means never. In whole seconds. */
  completedRetentionSeconds?: number | null;
  /** Deletes messages older than this within seconds, consumed or not, and regardless of retentionEnabled. They do not become dead letters. 0 means never. In whole seconds. */
  maxWaitTimeSeconds?: number | null;
  /** Encrypts new payloads before they are stored. It needs QUEEN_ENCRYPTION_KEY. Once it is on, only a request of its own switches it off. */
  encryptionEnabled?: boolean | null;
  /** A pop by namespace or task takes from the queues with the highest priority first. */
  priority?: number | null;
  /** Removes an empty partition this long after its last use, but not within dedupWindowSeconds. 0 leaves that to the maintainer's PARTITION_CLEANUP_DAYS. In whole seconds. */
  partitionIdleSeconds?: number | null;
  /** Divides the partitions into shares that take turns, by the text of their names before this one, such as /. Empty turns that off. */
  fairnessSeparator?: string | null;
  /** How many messages each of these shares gets for one of any other share. It needs fairnessSeparator. */
  fairnessWeights?: Record<string, number> | null;
}

export const QUEUE_OPTIONS = [
  "namespace",
  "task",
  "leaseTime",
  "dedupWindowSeconds",
  "delayedProcessing",
  "windowBuffer",
  "minPopWaitTime",
  "retryLimit",
  "retryDelay",
  "retryBackoff",
  "retryMaxDelay",
  "maxDeliveries",
  "onExhausted",
  "deadLetterQueue",
  "dlqAfterMaxRetries",
  "maxSize",
  "retentionEnabled",
  "retentionSeconds",
  "completedRetentionSeconds",
  "maxWaitTimeSeconds",
  "encryptionEnabled",
  "priority",
  "partitionIdleSeconds",
  "fairnessSeparator",
  "fairnessWeights",
];
