-- The queues and open messages of the SQS API.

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
    updated_at        TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- TRUE if it was a native queue first. MessageRetentionPeriod then never lowers retentionSeconds (026_sqs/retention.sql).
    adopted           BOOLEAN NOT NULL DEFAULT FALSE,
    -- The creation of the row, or the upgrade to generation 8.
    retention_since   TIMESTAMPTZ NOT NULL DEFAULT now()
);

CREATE INDEX IF NOT EXISTS idx_sqs_queues_dead_letter ON queen.sqs_queues (dead_letter_queue) WHERE dead_letter_queue IS NOT NULL;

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
    -- In a standard queue: the partition is a message group (026_sqs/fairness.sql).
    grouped           BOOLEAN NOT NULL DEFAULT FALSE,
    PRIMARY KEY (partition_id, last_offset)
) WITH (
    autovacuum_vacuum_scale_factor = 0.05,
    autovacuum_vacuum_threshold = 1000,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);

CREATE INDEX IF NOT EXISTS idx_sqs_messages_group ON queen.sqs_messages (queue_id, partition_id, visible_at, first_offset) WHERE grouped;

-- Not "token IS NOT NULL", which the lookup of a receipt handle implies: the planner would scan this whole index for each handle.
CREATE INDEX IF NOT EXISTS idx_sqs_messages_received ON queen.sqs_messages (queue_id, visible_at) WHERE num_nonnulls(token) = 1;

CREATE INDEX IF NOT EXISTS idx_sqs_messages_visible ON queen.sqs_messages (queue_id, blocked, visible_at, first_offset);
CREATE INDEX IF NOT EXISTS idx_sqs_messages_attempt ON queen.sqs_messages (attempt_id) WHERE attempt_id IS NOT NULL;

-- Changes of the numbers of open and of delayed messages (026_sqs/counts.sql). A row counts from due_at, which is
-- -infinity except for the end of a delay. Each session writes rows of its own, so that none waits for another.
CREATE TABLE IF NOT EXISTS queen.sqs_counts (
    queue_id UUID NOT NULL,
    due_at   TIMESTAMPTZ NOT NULL,
    session  INT NOT NULL,
    open     BIGINT NOT NULL,
    delayed  BIGINT NOT NULL,
    PRIMARY KEY (queue_id, due_at, session)
) WITH (fillfactor = 50, autovacuum_vacuum_cost_delay = 0, vacuum_truncate = off);

-- What receives have learned about the message groups of a standard queue with a backlog (026_sqs/fairness.sql).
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
