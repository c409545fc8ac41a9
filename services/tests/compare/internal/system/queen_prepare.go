package system

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/tests/compare/internal/verify"
	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

const (
	// prepareBatch is the number of partitions per pop while old partitions are created.
	prepareBatch = 250
	// preparePush is the largest push that brokers forward. The partitions are then in the dedup cache of
	// their preferred broker, as they are in that of a single one.
	preparePush = 64
)

// configure replaces the options of every queue. Each further option starts with a comma.
func (q *queenClient) configure(ctx context.Context, options string) error {
	for i := range q.queues() {
		_, err := q.post(ctx, "/api/v1/configure", `{"queue":%q,"options":{"leaseTime":%.0f%s}}`, q.queueOf(i), workload.Lease.Seconds(), options)
		if err != nil {
			return err
		}
	}
	return nil
}

// prepare creates the queues, and the partitions that exist before the run.
func (q *queenClient) prepare(ctx context.Context, options string) error {
	if q.load.Retention {
		options += retentionOptions
	}
	if err := q.configure(ctx, options); err != nil || !q.load.Old {
		return err
	}
	if err := q.createPartitions(ctx, 0, q.load.Partitions, completed); err != nil {
		return err
	}
	if q.load.Idle > 0 {
		if err := pgx.BeginFunc(ctx, q.db, func(tx pgx.Tx) error { return q.addIdlePartitions(ctx, tx) }); err != nil {
			return fmt.Errorf("create the idle partitions: %w", err)
		}
	}
	if q.load.Retention {
		if err := q.addHistory(ctx); err != nil {
			return fmt.Errorf("fill the dedup window: %w", err)
		}
	}
	return q.vacuum(ctx)
}

// vacuum makes prepared rows like old ones, which have statistics and have long been on disk.
func (q *queenClient) vacuum(ctx context.Context) error {
	for _, statement := range []string{"VACUUM (ANALYZE)", "CHECKPOINT"} {
		if _, err := q.db.Exec(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}

// fillers returns n payloads with a sequence that no run sends, so a run fails if it receives one.
func fillers(n int) [][]byte {
	payloads := make([][]byte, n)
	for i := range payloads {
		payloads[i] = verify.Append(nil, verify.Message{Sequence: -1}, verify.PayloadSize)
	}
	return payloads
}

// fill pushes n messages in requests like those of the load.
func (q *queenClient) fill(ctx context.Context, n int) error {
	p := queenProducer{client: q}
	for sent := 0; sent < n; sent += q.load.Batch {
		first := sent / q.load.Batch
		if q.load.Spread {
			first = sent
		}
		if err := p.Push(ctx, first%q.load.Partitions, fillers(min(q.load.Batch, n-sent))); err != nil {
			return fmt.Errorf("fill the queue: %w", err)
		}
	}
	return q.vacuum(ctx)
}

// createPartitions gives each of n partitions one message, which every group acknowledges with the outcome.
func (q *queenClient) createPartitions(ctx context.Context, first, n int, outcome string) error {
	for done, step := 0, prepareBatch*q.queues(); done < n; done += step {
		if err := q.writeAndConsume(ctx, first+done, min(step, n-done), outcome); err != nil {
			return fmt.Errorf("create partitions: %w", err)
		}
	}
	return nil
}

// writeAndConsume sends one message through each of n partitions.
func (q *queenClient) writeAndConsume(ctx context.Context, first, n int, outcome string) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for sent := 0; sent < n; sent += preparePush {
		payloads := fillers(min(preparePush, n-sent))
		if err := (&queenProducer{client: q}).push(ctx, payloads, func(i int) int { return first + sent + i }); err != nil {
			return err
		}
	}
	for i := range min(n, q.queues()) {
		share := (n - i + q.queues() - 1) / q.queues()
		for group := range q.groups() {
			if err := q.consume(ctx, q.queueOf(first+i), nthGroup(group), share, outcome); err != nil {
				return err
			}
		}
	}
	return nil
}

// consume receives n messages of a queue, and acknowledges them with the outcome.
func (q *queenClient) consume(ctx context.Context, queue, group string, n int, outcome string) error {
	c := q.consumer(queue, n, n)
	c.group, c.outcome = group, outcome
	for n > 0 {
		got, err := c.Receive(ctx)
		if err == nil && len(got) > 0 {
			err = c.Ack(ctx)
		}
		if err != nil {
			return err
		}
		n -= len(got)
	}
	if !q.load.Defaults {
		return nil
	}
	// A broker may try each acknowledged partition once more. One wide pop ends that now, because pops of
	// one partition would still be at it in the measured window.
	_, err := q.get(ctx, strings.Replace(c.path, "wait=true", "wait=false", 1)+"&consumerGroup="+group)
	return err
}

// The idle partitions were written between 10 and 40 minutes ago. That is too long ago for the
// broker to treat them as active, and too recent for the maintainer to delete their sidecars.
const createIdle = `CREATE TEMPORARY TABLE idle ON COMMIT DROP AS
	SELECT gen_random_uuid() AS id, '%s' || (%d + i) AS name, interval '40 minutes' - interval '30 minutes' * i / %[3]d AS age
	FROM generate_series(0, %[3]d - 1) AS i`

// copyStatement builds the INSERT that copies one partition's rows of table $1, in which column $2
// holds the partition's id. It reads the columns from the catalogue, so that it fits any version.
const copyStatement = `SELECT format(
		'INSERT INTO %1$s (%2$s) SELECT %3$s FROM idle, %1$s AS t WHERE t.%4$I = %5$L', $1::text,
		string_agg(quote_ident(attname), ', ' ORDER BY attnum),
		string_agg(CASE
			WHEN attname = $2::text THEN 'idle.id'
			WHEN attname = 'name' THEN 'idle.name'
			WHEN atttypid = 'timestamptz'::regtype THEN format('t.%I - idle.age', attname)
			ELSE format('t.%I', attname) END, ', ' ORDER BY attnum),
		$2::text, (SELECT id FROM queen.log_partitions WHERE name = $3))
	FROM pg_attribute WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = ''`

// addIdlePartitions copies the rows that the broker wrote for the first old partition, which is
// much faster than pushing and consuming.
func (q *queenClient) addIdlePartitions(ctx context.Context, tx pgx.Tx) error {
	// The replica role skips the foreign key checks, which would take most of the time.
	setup := "SET LOCAL session_replication_role = replica; " + fmt.Sprintf(createIdle, partitionPrefix, q.load.Partitions, q.load.Idle)
	if _, err := tx.Exec(ctx, setup); err != nil {
		return err
	}
	for _, table := range []struct{ name, key string }{
		{"queen.log_segments", "partition_id"}, {"queen.log_txns", "partition_id"},
		{"queen.log_consumers", "partition_id"}, {"queen.log_partitions", "id"},
	} {
		var insert string
		if err := tx.QueryRow(ctx, copyStatement, table.name, table.key, partitionPrefix+"0").Scan(&insert); err != nil {
			return fmt.Errorf("read the columns of %s: %w", table.name, err)
		}
		tag, err := tx.Exec(ctx, insert)
		if err != nil {
			return fmt.Errorf("copy the rows of %s: %w", table.name, err)
		}
		if tag.RowsAffected() != int64(q.load.Idle) {
			return fmt.Errorf("%s got %d rows for %d partitions", table.name, tag.RowsAffected(), q.load.Idle)
		}
	}
	return nil
}
