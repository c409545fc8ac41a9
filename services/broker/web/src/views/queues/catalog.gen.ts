// Code generated from services/internal/wire/queue_options.yaml by make generate. DO NOT EDIT.

import type { Option } from "./catalog";

export const declared: Option[] = [
  {"default":"","effect":"Selects this queue in pops, lists and statistics by namespace.","key":"namespace","label":"Namespace","section":"labels"},
  {"default":"","effect":"Selects this queue in pops, lists and statistics by task.","key":"task","label":"Task","section":"labels"},
  {"default":300,"effect":"A batch that is not acknowledged within this time is delivered again. A queue that a push or pop created starts with 60 seconds unless the queue defaults set one.","key":"leaseTime","label":"Lease time","min":1,"section":"delivery","unit":"seconds"},
  {"default":3600,"effect":"For this long, a second push with the same transaction id is dropped as a duplicate.","key":"dedupWindowSeconds","label":"Deduplication window","section":"delivery","unit":"seconds","zero":"off"},
  {"default":0,"effect":"Hides every message for this long after its push.","key":"delayedProcessing","label":"Delivery delay","section":"delivery","unit":"seconds","zero":"none"},
  {"default":0,"effect":"Delivers nothing from a partition until its oldest pending message is this old, so that a burst arrives as one batch.","key":"windowBuffer","label":"Batching window","section":"delivery","unit":"seconds","zero":"none"},
  {"default":0,"effect":"A waiting pop that finds less than a full batch waits this long for more.","key":"minPopWaitTime","label":"Wait for a full batch","max":60000,"section":"delivery","unit":"ms","zero":"none"},
  {"default":10,"effect":"How often a failed message is delivered again to a group. The next failure gives it up.","key":"retryLimit","label":"Retry limit","section":"failures","unit":"retries"},
  {"default":2000,"effect":"How long the partition waits after a failure. Without a delay, a short outage can use up all retries.","key":"retryDelay","label":"Retry delay","section":"failures","unit":"ms","zero":"none"},
  {"default":2,"effect":"Multiplies the delay for each further failure of the same message.","fractions":true,"key":"retryBackoff","label":"Backoff factor","min":1,"needs":"retryDelay","section":"failures","unit":"times"},
  {"default":300000,"effect":"Limits every retry delay, including the first.","key":"retryMaxDelay","label":"Longest retry delay","needs":"retryDelay","section":"failures","unit":"ms"},
  {"default":0,"effect":"Gives up a message after this many leases have expired on it, as when it crashes its consumer.","key":"maxDeliveries","label":"Limit of expired leases","section":"failures","unit":"leases","zero":"no limit"},
  {"choices":[["dlq","Dead-letter it"],["halt","Halt the partition"]],"default":"dlq","effect":"Dead-lettering lets the group go on. Halting keeps the order, and someone has to retry or skip the message.","key":"onExhausted","label":"When a message is given up","section":"failures"},
  {"default":true,"effect":"If this is off, a message that would be dead-lettered after its last retry is dropped.","key":"deadLetterQueue","label":"Keep dead letters","section":"failures"},
  {"default":0,"effect":"With this many messages pending, pushes are rejected.","key":"maxSize","label":"Limit of pending messages","section":"size","unit":"messages","zero":"no limit"},
  {"default":false,"effect":"Switches the next two rules on.","key":"retentionEnabled","label":"Retention","section":"retention"},
  {"default":0,"effect":"Deletes older messages, even if they are still pending.","key":"retentionSeconds","label":"Maximum age","needs":"retentionEnabled","section":"retention","unit":"seconds","zero":"off"},
  {"default":0,"effect":"Deletes older messages that every group has consumed. A group that has stopped reading keeps them stored.","key":"completedRetentionSeconds","label":"Maximum age once consumed","needs":"retentionEnabled","section":"retention","unit":"seconds","zero":"off"},
  {"default":0,"effect":"Deletes older messages, pending or not, even while retention is off. They do not become dead letters.","key":"maxWaitTimeSeconds","label":"Expiry","section":"retention","unit":"seconds","zero":"off"},
  {"default":false,"effect":"Encrypts new payloads before they are stored. The brokers need QUEEN_ENCRYPTION_KEY.","key":"encryptionEnabled","label":"Encrypt payloads","section":"size"},
  {"default":0,"effect":"Removes a partition that has no messages and was not used for this long, but not within the deduplication window.","key":"partitionIdleSeconds","label":"Remove empty partitions after","section":"retention","unit":"seconds","zero":"the maintainer's setting"},
  {"default":"","effect":"With / here, acme/order-7 belongs to the share acme. Shares take turns, so that the backlog of one delays no other.","key":"fairnessSeparator","label":"Fair shares by prefix","section":"delivery"},
  {"default":"{}","effect":"With {\"vip\": 10}, the share vip gets ten messages for each one of another share.","key":"fairnessWeights","label":"Weights of shares","needs":"fairnessSeparator","section":"delivery","weights":true},
];
