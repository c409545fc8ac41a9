package store

// SQSGroup is the consumer group that stands for the SQS consumers of a queue.
const SQSGroup = "__sqs__"
