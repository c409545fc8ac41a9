# Code generated from services/internal/wire/queue_options.yaml by make generate. DO NOT EDIT.
"""The options of a queue."""

from datetime import timedelta
from typing import Literal, TypedDict


class QueueOptions(TypedDict, total=False):
    """The options of a queue. All times are in seconds, although the API has some in milliseconds."""

    namespace: str | None
    """A label that selects queues in GET /api/v1/pop, in listings and in statistics."""
    task: str | None
    """A label that selects queues in GET /api/v1/pop, in listings and in statistics."""
    lease_time: float | timedelta | None
    """How long a consumer has to acknowledge a message."""
    dedup_window_seconds: float | timedelta | None
    """How long a transaction id is rejected as a duplicate. 0 or less turns that off."""
    delayed_processing: float | timedelta | None
    """Hides every message for this long after its push. For a delay per message, use a timer."""
    window_buffer: float | timedelta | None
    """Holds a partition back until its oldest unconsumed message is this old, so that a burst arrives as one batch."""
    min_pop_wait_time: float | timedelta | None
    """Lets a pop that finds fewer than batch messages wait this long for more. It applies to pops of a whole queue with wait=true and a batch above 1. It is clamped to between 0 and one minute."""
    retry_limit: int | None
    """How often a message is redelivered after failed, per group. The next failure gives it up."""
    retry_delay: float | timedelta | None
    """How long the partition waits after a failed ack. 0 means not at all."""
    retry_backoff: float | None
    """Multiplies the delay for each further failure of the same message. Above 1, delays have 10 % jitter."""
    retry_max_delay: float | timedelta | None
    """The longest retry delay. It also limits the first one."""
    max_deliveries: int | None
    """How many leases may expire on one message before it is given up. 0 means no limit."""
    on_exhausted: Literal["dlq", "halt"] | None
    """What happens to a message that is given up: dlq dead-letters it, and halt halts its partition for the group."""
    dead_letter_queue: bool | None
    """If both this and dlqAfterMaxRetries are false, a message with no retry left is dropped instead of dead-lettered. An ack with dlq always dead-letters."""
    dlq_after_max_retries: bool | None
    """The same as deadLetterQueue. Either one is enough."""
    max_size: int | None
    """With this many messages pending, pushes are rejected with 429. The limit is soft, and 0 means none."""
    retention_enabled: bool | None
    """Turns retentionSeconds and completedRetentionSeconds on."""
    retention_seconds: float | timedelta | None
    """Deletes messages older than this, whether or not they were consumed. 0 means never."""
    completed_retention_seconds: float | timedelta | None
    """Deletes messages older than this that every group has consumed. The age counts from the push. 0 means never."""
    max_wait_time_seconds: float | timedelta | None
    """Deletes messages older than this within seconds, consumed or not, and regardless of retentionEnabled. They do not become dead letters. 0 means never."""
    encryption_enabled: bool | None
    """Encrypts new payloads before they are stored. It needs QUEEN_ENCRYPTION_KEY. Once it is on, only a request of its own switches it off."""
    priority: int | None
    """A pop by namespace or task takes from the queues with the highest priority first."""
    partition_idle_seconds: float | timedelta | None
    """Removes an empty partition this long after its last use, but not within dedupWindowSeconds. 0 leaves that to the maintainer's PARTITION_CLEANUP_DAYS."""
    fairness_separator: str | None
    """Divides the partitions into shares that take turns, by the text of their names before this one, such as /. Empty turns that off."""
    fairness_weights: dict[str, int] | None
    """How many messages each of these shares gets for one of any other share. It needs fairnessSeparator."""


# The API's name of each option, and for a time the number of its units in a second.
API_OPTIONS: dict[str, tuple[str, int | None]] = {
    "namespace": ("namespace", None),
    "task": ("task", None),
    "lease_time": ("leaseTime", 1),
    "dedup_window_seconds": ("dedupWindowSeconds", 1),
    "delayed_processing": ("delayedProcessing", 1),
    "window_buffer": ("windowBuffer", 1),
    "min_pop_wait_time": ("minPopWaitTime", 1000),
    "retry_limit": ("retryLimit", None),
    "retry_delay": ("retryDelay", 1000),
    "retry_backoff": ("retryBackoff", None),
    "retry_max_delay": ("retryMaxDelay", 1000),
    "max_deliveries": ("maxDeliveries", None),
    "on_exhausted": ("onExhausted", None),
    "dead_letter_queue": ("deadLetterQueue", None),
    "dlq_after_max_retries": ("dlqAfterMaxRetries", None),
    "max_size": ("maxSize", None),
    "retention_enabled": ("retentionEnabled", None),
    "retention_seconds": ("retentionSeconds", 1),
    "completed_retention_seconds": ("completedRetentionSeconds", 1),
    "max_wait_time_seconds": ("maxWaitTimeSeconds", 1),
    "encryption_enabled": ("encryptionEnabled", None),
    "priority": ("priority", None),
    "partition_idle_seconds": ("partitionIdleSeconds", 1),
    "fairness_separator": ("fairnessSeparator", None),
    "fairness_weights": ("fairnessWeights", None),
}
