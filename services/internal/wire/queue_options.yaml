# The declaration of every queue option. `make generate` writes the tables of the broker, the SDKs,
# queenctl, the dashboard, openapi.yaml and the manual from it. The members are described in
# services/tests/cmd/generate/declaration.go. Add an option at the end: this is the order of the SDK's fields.
options:
  - option: {name: namespace, field: Namespace, type: text, default: ""}
    doc: {section: labels, text: "A label that selects queues in `GET /api/v1/pop`, in listings and in statistics."}
    flag: {name: namespace, usage: label for pops and lists}
    form: {section: labels, label: Namespace, effect: "Selects this queue in pops, lists and statistics by namespace."}
  - option: {name: task, field: Task, type: text, default: ""}
    doc: {section: labels, text: "A label that selects queues in `GET /api/v1/pop`, in listings and in statistics."}
    flag: {name: task, usage: label for pops and lists}
    form: {section: labels, label: Task, effect: "Selects this queue in pops, lists and statistics by task."}
  - option: {name: leaseTime, field: LeaseTime, type: integer, unit: seconds, default: 300}
    doc: {section: delivery, defaultNote: "but 60 in a queue that a push or pop created, unless its tenant has a default", range: "0 counts as 60", text: How long a consumer has to acknowledge a message.}
    flag: {name: lease-time, usage: length of a lease}
    form: {section: delivery, label: Lease time, min: 1,
      effect: A batch that is not acknowledged within this time is delivered again. A queue that a push or pop created starts with 60 seconds unless the queue defaults set one.}
  - option: {name: dedupWindowSeconds, field: DedupWindow, type: integer, unit: seconds, default: 3600, negative: true, clampMin: 0}
    doc: {section: delivery, text: "How long a transaction id is [rejected as a duplicate](../producing.md#deduplication). 0 or less turns that off."}
    flag: {name: dedup-window, usage: how long a transaction id is a duplicate; 0 turns that off}
    form: {section: delivery, label: Deduplication window, zero: "off", effect: "For this long, a second push with the same transaction id is dropped as a duplicate."}
  - option: {name: delayedProcessing, field: DelayedProcessing, type: integer, unit: seconds, default: 0}
    doc: {section: delivery, text: "Hides every message for this long after its push. For a delay per message, use a [timer](../timers.md)."}
    flag: {name: delayed-processing, usage: hide every message for this long after its push}
    form: {section: delivery, label: Delivery delay, zero: none, effect: Hides every message for this long after its push.}
  - option: {name: windowBuffer, field: WindowBuffer, type: integer, unit: seconds, default: 0}
    doc: {section: delivery, text: "Holds a partition back until its oldest unconsumed message is this old, so that a burst arrives as one batch."}
    flag: {name: window-buffer, usage: hold a partition back until its oldest message is this old}
    form: {section: delivery, label: Batching window, zero: none,
      effect: "Delivers nothing from a partition until its oldest pending message is this old, so that a burst arrives as one batch."}
  - option: {name: minPopWaitTime, field: MinPopWaitTime, type: integer, unit: milliseconds, default: 0, negative: true, clampMin: 0, clampMax: 60000}
    doc: {section: delivery,
      text: "Lets a pop that finds fewer than `batch` messages wait this long for more. It applies to pops of a whole queue with `wait=true` and a `batch` above 1. It is clamped to between 0 and one minute."}
    flag: {name: min-pop-wait, usage: how long a waiting pop lingers to fill its batch}
    form: {section: delivery, label: Wait for a full batch, zero: none, effect: A waiting pop that finds less than a full batch waits this long for more.}
  - option: {name: retryLimit, field: RetryLimit, type: integer, default: 10}
    doc: {section: failures, text: "How often a message is redelivered after `failed`, per group. The next failure gives it up."}
    flag: {name: retry-limit, usage: how often a failed message is delivered again}
    form: {section: failures, label: Retry limit, unit: retries, effect: How often a failed message is delivered again to a group. The next failure gives it up.}
  - option: {name: retryDelay, field: RetryDelay, type: integer, unit: milliseconds, default: 2000}
    doc: {section: failures, text: "How long the partition waits after a `failed` ack. 0 means not at all."}
    flag: {name: retry-delay, usage: wait after a failure; 0 means none}
    form: {section: failures, label: Retry delay, zero: none,
      effect: "How long the partition waits after a failure. Without a delay, a short outage can use up all retries."}
  - option: {name: retryBackoff, field: RetryBackoff, type: factor, default: 2}
    doc: {section: failures, text: "Multiplies the delay for each further failure of the same message. Above 1, delays have 10 % jitter."}
    flag: {name: retry-backoff, usage: multiply the delay by this for each further failure}
    form: {section: failures, label: Backoff factor, needs: retryDelay, unit: times, effect: Multiplies the delay for each further failure of the same message.}
  - option: {name: retryMaxDelay, field: RetryMaxDelay, type: integer, unit: milliseconds, default: 300000, clampMin: 0}
    doc: {section: failures, text: The longest retry delay. It also limits the first one.}
    flag: {name: retry-max-delay, usage: longest retry delay}
    form: {section: failures, label: Longest retry delay, needs: retryDelay, effect: "Limits every retry delay, including the first."}
  - option: {name: maxDeliveries, field: MaxDeliveries, type: integer, default: 0, clampMin: 0}
    doc: {section: failures, text: How many leases may expire on one message before it is given up. 0 means no limit.}
    flag: {name: max-deliveries, usage: leases that may expire on one message; 0 means no limit}
    form: {section: failures, label: Limit of expired leases, unit: leases, zero: no limit,
      effect: "Gives up a message after this many leases have expired on it, as when it crashes its consumer."}
  - option: {name: onExhausted, field: OnExhausted, type: enum, words: [dlq, halt], default: dlq}
    doc: {section: failures, text: "What happens to a message that is given up: `dlq` dead-letters it, and `halt` halts its partition for the group."}
    flag: {name: on-exhausted, usage: "dlq or halt: what happens when a message is given up"}
    form: {section: failures, label: When a message is given up, choices: [[dlq, Dead-letter it], [halt, Halt the partition]],
      effect: "Dead-lettering lets the group go on. Halting keeps the order, and someone has to retry or skip the message."}
  - option: {name: deadLetterQueue, field: DeadLetterQueue, type: boolean, default: true}
    doc: {section: failures,
      text: "If both this and `dlqAfterMaxRetries` are false, a message with no retry left is dropped instead of dead-lettered. An ack with `dlq` always dead-letters."}
    flag: {name: dlq, also: dlqAfterMaxRetries, usage: keep a message with no retry left as a dead letter; false drops it}
    form: {section: failures, label: Keep dead letters, effect: "If this is off, a message that would be dead-lettered after its last retry is dropped."}
  - option: {name: dlqAfterMaxRetries, field: DLQAfterMaxRetries, type: boolean, default: true}
    doc: {section: failures, text: "The same as `deadLetterQueue`. Either one is enough."}
  - option: {name: maxSize, field: MaxSize, type: integer, default: 0}
    doc: {section: size, text: "With this many messages pending, [pushes are rejected](../producing.md#full-queues) with 429. The limit is soft, and 0 means none."}
    flag: {name: max-size, usage: reject pushes from this many pending messages; 0 means no limit}
    form: {section: size, label: Limit of pending messages, unit: messages, zero: no limit, effect: "With this many messages pending, pushes are rejected."}
  - option: {name: retentionEnabled, field: RetentionEnabled, type: boolean, default: false}
    doc: {section: retention, text: "Turns `retentionSeconds` and `completedRetentionSeconds` on."}
    flag: {name: retention-enabled, usage: turn both kinds of retention on or off}
    form: {section: retention, label: Retention, effect: Switches the next two rules on.}
  - option: {name: retentionSeconds, field: Retention, type: integer, unit: seconds, default: 0}
    doc: {section: retention, text: "Deletes messages older than this, whether or not they were consumed. 0 means never."}
    flag: {name: retention, enables: retentionEnabled, usage: delete messages at this age; 0 means never}
    form: {section: retention, label: Maximum age, needs: retentionEnabled, zero: "off", effect: "Deletes older messages, even if they are still pending."}
  - option: {name: completedRetentionSeconds, field: CompletedRetention, type: integer, unit: seconds, default: 0}
    doc: {section: retention, text: Deletes messages older than this that every group has consumed. The age counts from the push. 0 means never.}
    flag: {name: completed-retention, enables: retentionEnabled, usage: delete consumed messages at this age; 0 means never}
    form: {section: retention, label: Maximum age once consumed, needs: retentionEnabled, zero: "off",
      effect: Deletes older messages that every group has consumed. A group that has stopped reading keeps them stored.}
  - option: {name: maxWaitTimeSeconds, field: MaxWaitTime, type: integer, unit: seconds, default: 0}
    doc: {section: retention,
      text: "Deletes messages older than this within seconds, consumed or not, and regardless of `retentionEnabled`. They do not become dead letters. 0 means never."}
    flag: {name: max-wait-time, usage: delete messages at this age even without retention; 0 means never}
    form: {section: retention, label: Expiry, zero: "off",
      effect: "Deletes older messages, pending or not, even while retention is off. They do not become dead letters."}
  - option: {name: encryptionEnabled, field: EncryptionEnabled, type: boolean, default: false}
    doc: {section: encryption, text: "[Encrypts](../encryption.md) new payloads before they are stored. It needs `QUEEN_ENCRYPTION_KEY`. Once it is on, only [a request of its own](../encryption.md#ending-it) switches it off."}
    flag: {name: encrypt, usage: encrypt new payloads; only end-encryption undoes that}
    form: {section: size, label: Encrypt payloads, effect: Encrypts new payloads before they are stored. The brokers need QUEEN_ENCRYPTION_KEY.}
  - option: {name: priority, field: Priority, type: integer, default: 0, negative: true}
    doc: {section: labels, text: "A pop by namespace or task takes from the queues with the highest priority first."}
    flag: {name: priority, usage: pops by namespace or task take from higher priorities first}
  - option: {name: partitionIdleSeconds, field: PartitionIdle, type: integer, unit: seconds, default: 0, clampMin: 0}
    doc: {section: retention,
      text: "[Removes an empty partition](services.md#the-maintainer) this long after its last use, but not within `dedupWindowSeconds`. 0 leaves that to the maintainer's `PARTITION_CLEANUP_DAYS`."}
    flag: {name: partition-idle, usage: remove an empty partition this long after its last use; 0 leaves that to the maintainer}
    form: {section: retention, label: Remove empty partitions after, zero: "the maintainer's setting",
      effect: "Removes a partition that has no messages and was not used for this long, but not within the deduplication window."}
  - option: {name: fairnessSeparator, field: FairnessSeparator, type: text, default: ""}
    doc: {section: delivery,
      text: "Divides the partitions into [shares that take turns](../workers.md#fair-shares), by the text of their names before this one, such as `/`. Empty turns that off."}
    flag: {name: fairness-separator, usage: serve partitions in turns by the part of their names before this text}
    form: {section: delivery, label: Fair shares by prefix,
      effect: "With / here, acme/order-7 belongs to the share acme. Shares take turns, so that the backlog of one delays no other."}
  - option: {name: fairnessWeights, field: FairnessWeights, type: weights, default: "{}"}
    doc: {section: delivery, range: "up to 1,000 shares, each from 1 to 1,000",
      text: "How many messages each of these shares gets for one of any other share. It needs `fairnessSeparator`."}
    flag: {name: fairness-weights, usage: "weights of shares, as in vip=10,trial=2 or as JSON; others have 1"}
    form: {section: delivery, label: Weights of shares, weights: true, needs: fairnessSeparator,
      effect: 'With {"vip": 10}, the share vip gets ten messages for each one of another share.'}
