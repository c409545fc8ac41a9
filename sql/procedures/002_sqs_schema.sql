-- The tables of the SQS API. 002_sqs_schema_log.sql keeps them in step with the log, and 036_sqs*.sql has
-- the procedures.
--
-- Locks: none on an up-to-date database. An upgrade takes ACCESS EXCLUSIVE briefly to add columns, and builds indexes under SHARE.
-- Re-applying is safe: existing objects are left alone, and the functions keep their signatures.

-- TRUE while the queue has a row in sqs_queues. It spares the pushes of other queues the lookup.
ALTER TABLE queen.queues ADD COLUMN IF NOT EXISTS has_sqs BOOLEAN NOT NULL DEFAULT FALSE;

-- The offset up to which a partition has had only SQS sends, or NULL.
ALTER TABLE queen.log_partitions ADD COLUMN IF NOT EXISTS sqs_sent_through BIGINT;

CREATE TABLE IF NOT EXISTS queen.sqs_queues (
    queue_id          UUID PRIMARY KEY REFERENCES queen.queues (id) ON DELETE CASCADE,
    fifo              BOOLEAN NOT NULL,
    -- Objects of strings. The attributes are those that a client has set.
    attributes        JSONB NOT NULL,
    tags              JSONB NOT NULL,
    -- The parts of the attributes that SQL applies. The delay of a FIFO queue is its delayedProcessing.
    delay_seconds     INT NOT NULL,
    dead_letter_queue TEXT,
    max_receives      INT,
    -- Every change of the attributes or tags makes a new revision.
    revision          UUID NOT NULL DEFAULT gen_random_uuid(),
    -- Every purge makes a new epoch, and so forgets the deduplication ids.
    dedup_epoch       INT NOT NULL DEFAULT 0,
    -- While a native queue is being adopted: the last partition that is done. Clients do not see the queue yet.
    adopted_through   UUID,
    created_at        TIMESTAMPTZ NOT NULL DEFAULT now(),
    updated_at        TIMESTAMPTZ NOT NULL DEFAULT now()
);
-- TRUE if it was a native queue first. MessageRetentionPeriod then never lowers retentionSeconds (002_sqs_schema_retention.sql).
ALTER TABLE queen.sqs_queues ADD COLUMN IF NOT EXISTS adopted BOOLEAN NOT NULL DEFAULT FALSE;

-- The upgrade to generation 8 gives the existing queues partitionIdleSeconds, and keeps the period that those without
-- retentionSeconds have reported.
DO $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_catalog.pg_attribute WHERE attrelid = 'queen.sqs_queues'::regclass AND attname = 'retention_since') THEN
        UPDATE queen.queues SET partition_idle_seconds = 900 WHERE has_sqs AND partition_idle_seconds = 0;
        UPDATE queen.sqs_queues AS s SET attributes = s.attributes - 'MessageRetentionPeriod'
        FROM queen.queues AS q WHERE q.id = s.queue_id AND (q.retention_enabled AND q.retention_seconds > 0) IS NOT TRUE;
    END IF;
END
$$;
-- The creation of the row, or that upgrade.
ALTER TABLE queen.sqs_queues ADD COLUMN IF NOT EXISTS retention_since TIMESTAMPTZ NOT NULL DEFAULT now();
SELECT queen.grant_added_table_v1('queen.sqs_queues', '{INSERT,UPDATE,DELETE}');

-- The open messages: those that no SQS consumer has deleted (invariant open-messages). A push writes one row
-- for a whole segment, and a receive gives each message that it takes a row of its own. The key has the last offset,
-- so that it stays the same when messages are taken from the front.
CREATE TABLE IF NOT EXISTS queen.sqs_messages (
    queue_id          UUID NOT NULL,
    partition_id      UUID NOT NULL,
    first_offset      BIGINT NOT NULL,
    last_offset       BIGINT NOT NULL,
    stored_at         TIMESTAMPTZ NOT NULL,
    -- changed_at is the time from which visible_at was counted.
    changed_at        TIMESTAMPTZ NOT NULL,
    visible_at        TIMESTAMPTZ NOT NULL,
    -- A dead letter brings its count and its first receive along. received_at is the last receive from this queue.
    first_received_at TIMESTAMPTZ,
    received_at       TIMESTAMPTZ,
    -- A random part of the receipt handles, so that none outlives a seek or a failover that assigns the offset again.
    -- It is negated while a broker moves the message to another queue.
    token             BIGINT,
    receive_count     INT NOT NULL DEFAULT 0,
    -- In a FIFO queue: an earlier message of the group is open. The first row of a partition is never blocked.
    blocked           BOOLEAN NOT NULL DEFAULT FALSE,
    -- The ReceiveRequestAttemptId of the last receive, the message's position in its response, and the size of that.
    attempt_position  SMALLINT,
    attempt_size      SMALLINT,
    attempt_id        TEXT COLLATE "C",
    PRIMARY KEY (partition_id, last_offset)
) WITH (
    autovacuum_vacuum_scale_factor = 0.05,
    autovacuum_vacuum_threshold = 1000,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);
-- In a standard queue: the partition is a message group (036_sqs_fairness.sql).
ALTER TABLE queen.sqs_messages ADD COLUMN IF NOT EXISTS grouped BOOLEAN NOT NULL DEFAULT FALSE;
CREATE INDEX IF NOT EXISTS idx_sqs_messages_group ON queen.sqs_messages (queue_id, partition_id, visible_at, first_offset) WHERE grouped;
-- Not "token IS NOT NULL", which the lookup of a receipt handle implies: the planner would scan this whole index for each handle.
CREATE INDEX IF NOT EXISTS idx_sqs_messages_received ON queen.sqs_messages (queue_id, visible_at) WHERE num_nonnulls(token) = 1;
CREATE INDEX IF NOT EXISTS idx_sqs_messages_visible ON queen.sqs_messages (queue_id, blocked, visible_at, first_offset);
CREATE INDEX IF NOT EXISTS idx_sqs_messages_attempt ON queen.sqs_messages (attempt_id) WHERE attempt_id IS NOT NULL;
SELECT queen.grant_added_table_v1('queen.sqs_messages', '{INSERT,UPDATE,DELETE}');

-- Changes of the numbers of open and of delayed messages (002_sqs_schema_counts.sql). A row counts from due_at, which is
-- -infinity except for the end of a delay. Each session writes rows of its own, so that none waits for another.
CREATE TABLE IF NOT EXISTS queen.sqs_counts (
    queue_id UUID NOT NULL,
    due_at   TIMESTAMPTZ NOT NULL,
    session  INT NOT NULL,
    open     BIGINT NOT NULL,
    delayed  BIGINT NOT NULL,
    PRIMARY KEY (queue_id, due_at, session)
) WITH (fillfactor = 50, autovacuum_vacuum_cost_delay = 0, vacuum_truncate = off);
SELECT queen.grant_added_table_v1('queen.sqs_counts', '{INSERT,UPDATE,DELETE}');

-- What receives have learned about the message groups of a standard queue with a backlog (036_sqs_fairness.sql).
CREATE TABLE IF NOT EXISTS queen.sqs_fairness (
    queue_id   UUID PRIMARY KEY,
    -- The partitions of the noisy groups, in the order of delivery. Before quiet_from, only they have visible messages.
    noisy      UUID[] NOT NULL DEFAULT '{}',
    quiet_from TIMESTAMPTZ NOT NULL DEFAULT '-infinity',
    -- The busiest groups, with their messages in flight at sampled_at and the moving average of that. NULL stands for all others.
    pids       UUID[] NOT NULL DEFAULT '{}',
    in_flight  INT[] NOT NULL DEFAULT '{}',
    loads      FLOAT8[] NOT NULL DEFAULT '{}',
    sampled_at TIMESTAMPTZ NOT NULL DEFAULT now(),
    next_at    TIMESTAMPTZ NOT NULL DEFAULT now()
) WITH (fillfactor = 20, toast_tuple_target = 8160, autovacuum_vacuum_cost_delay = 0, vacuum_truncate = off);
SELECT queen.grant_added_table_v1('queen.sqs_fairness', '{INSERT,UPDATE,DELETE}');

-- The deduplication ids of FIFO queues. key is a hash of the id and, if the scope says so, of the group.
CREATE TABLE IF NOT EXISTS queen.sqs_dedup (
    queue_id   UUID NOT NULL,
    key        UUID NOT NULL,
    message_id UUID NOT NULL,
    sequence   BIGINT NOT NULL,
    sent_at    TIMESTAMPTZ NOT NULL,
    epoch      INT NOT NULL,
    PRIMARY KEY (queue_id, key)
) WITH (autovacuum_vacuum_cost_delay = 0, vacuum_truncate = off);
CREATE INDEX IF NOT EXISTS idx_sqs_dedup_sent ON queen.sqs_dedup (sent_at);
SELECT queen.grant_added_table_v1('queen.sqs_dedup', '{INSERT,UPDATE,DELETE}');

-- The last ten move tasks of each dead-letter queue.
CREATE TABLE IF NOT EXISTS queen.sqs_move_tasks (
    id          UUID PRIMARY KEY DEFAULT gen_random_uuid(),
    queue_id    UUID NOT NULL REFERENCES queen.sqs_queues (queue_id) ON DELETE CASCADE,
    destination TEXT, -- NULL: the queue from which each message came
    rate        INT,  -- messages per second
    status      TEXT NOT NULL DEFAULT 'RUNNING' CHECK (status IN ('RUNNING', 'CANCELLING', 'CANCELLED', 'COMPLETED', 'FAILED')),
    failure     TEXT,
    moved       BIGINT NOT NULL DEFAULT 0,
    to_move     BIGINT NOT NULL,
    started_at  TIMESTAMPTZ NOT NULL,
    -- When any broker may begin the next step, or NULL after the last one. step_id is set while a step runs.
    next_at     TIMESTAMPTZ,
    step_id     UUID
);
CREATE INDEX IF NOT EXISTS idx_sqs_move_tasks_queue ON queen.sqs_move_tasks (queue_id, started_at);
CREATE UNIQUE INDEX IF NOT EXISTS idx_sqs_move_tasks_running ON queen.sqs_move_tasks (queue_id) WHERE next_at IS NOT NULL;
SELECT queen.grant_added_table_v1('queen.sqs_move_tasks', '{INSERT,UPDATE,DELETE}');

-- Reports whether a partition is a message group, and not one of those for messages without a group.
CREATE OR REPLACE FUNCTION queen.sqs_is_group_v1(p_partition TEXT)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE
AS $$
    SELECT p_partition <> ALL ('{Default,sqs-0,sqs-1,sqs-2,sqs-3,sqs-4,sqs-5,sqs-6,sqs-7,sqs-8,sqs-9,sqs-10,sqs-11,sqs-12,sqs-13,sqs-14,sqs-15}')
$$;

-- Lists the open messages by state, for sums over a queue or a partition. Visible ones include those that wait
-- behind another message of their group. The body is a single SELECT, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.sqs_open_v1()
RETURNS TABLE (r_queue_id UUID, r_pid UUID, r_first BIGINT, r_last BIGINT, r_visible BIGINT, r_in_flight BIGINT, r_delayed BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT m.queue_id, m.partition_id, m.first_offset, m.last_offset,
           CASE WHEN NOT s.hidden THEN s.n ELSE 0 END,
           CASE WHEN s.hidden AND m.token IS NOT NULL THEN s.n ELSE 0 END,
           CASE WHEN s.hidden AND m.token IS NULL THEN s.n ELSE 0 END
    FROM queen.sqs_messages AS m
    CROSS JOIN LATERAL (SELECT m.last_offset - m.first_offset + 1, m.visible_at > greatest(statement_timestamp(), m.changed_at)) AS s (n, hidden)
$$;
