-- Dead letters.

-- A dead letter is a copy that outlives its segment, so partition_id has no foreign key. Only an
-- operator, a replay or the deletion of the queue removes a row.
CREATE TABLE IF NOT EXISTS queen.log_dlq (
    id             UUID PRIMARY KEY DEFAULT gen_random_uuid(),
    partition_id   UUID NOT NULL,
    consumer_group TEXT NOT NULL,
    "offset"       BIGINT NOT NULL,
    message_id     UUID,
    transaction_id TEXT,
    payload        JSONB,
    error          TEXT,
    retry_count    INTEGER,
    failed_at      TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- If it is not NULL, the payload is an envelope under this key (invariant encryption-in-sql). Otherwise
    -- the payload is the user's, whatever its form.
    key_id         TEXT,
    -- The headers of the message, or NULL.
    headers        JSONB,
    -- The envelope of the error, or NULL (033_encryption/errors.sql). Its key can be newer than that of the payload.
    sealed_error   JSONB,
    -- The cause is stored because computing it for every row of a large backlog takes seconds. It is
    -- NULL in rows written before generation 6.
    cause          TEXT,
    -- The queues to which this dead letter's message has been replayed from another dead letter, such as
    -- that of another group. A redrive to one of them does not replay it again.
    replayed_to    TEXT[]
);

CREATE INDEX IF NOT EXISTS idx_log_dlq_partition_failed_at ON queen.log_dlq (partition_id, failed_at DESC);

-- These indexes serve the listing across partitions and the lookup of one message. Dead letters are
-- written so rarely that their cost does not matter.
CREATE INDEX IF NOT EXISTS idx_log_dlq_failed_at ON queen.log_dlq (failed_at DESC, id DESC);
CREATE INDEX IF NOT EXISTS idx_log_dlq_offset ON queen.log_dlq (partition_id, "offset");

-- A redrive finds the groups of a partition here. The condition is always true, and keeps other queries off the index.
CREATE INDEX IF NOT EXISTS idx_log_dlq_group ON queen.log_dlq (partition_id, consumer_group, failed_at) WHERE length(consumer_group) >= 0;

CREATE INDEX IF NOT EXISTS idx_log_dlq_key ON queen.log_dlq (key_id) WHERE key_id IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_log_dlq_error_key ON queen.log_dlq ((sealed_error ->> 'kid')) WHERE sealed_error IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_log_dlq_replayed ON queen.log_dlq (partition_id) WHERE replayed_to IS NOT NULL;

-- The hash keeps the entries small, whatever the length of an id.
CREATE INDEX IF NOT EXISTS idx_log_dlq_transaction ON queen.log_dlq (hashtextextended(transaction_id, 0), failed_at);
