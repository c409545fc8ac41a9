package system

import (
	"bytes"
	"context"
	"fmt"
	"net/http"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/queenmq/queen/services/tests/compare/internal/verify"
	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

const (
	// prepareBatch is the number of partitions per request while old partitions are created.
	prepareBatch = 250
	// retentionSeconds is short, so that the first period of a long run already deletes messages.
	retentionSeconds = 60
)

// prepare creates the queue, and the partitions that exist before the run.
func (q *queenClient) prepare(ctx context.Context, db *pgxpool.Pool) error {
	options := fmt.Sprintf(`"leaseTime":%.0f`, workload.Lease.Seconds())
	if q.load.Retention {
		options += fmt.Sprintf(`,"retentionEnabled":true,"completedRetentionSeconds":%d`, retentionSeconds)
	}
	request := fmt.Appendf(nil, `{"queue":%q,"options":{%s}}`, queueName, options)
	if err := q.call(ctx, http.MethodPost, "/api/v1/configure", request, new(bytes.Buffer)); err != nil || !q.load.Old {
		return err
	}
	for first := 0; first < q.load.Partitions; first += prepareBatch {
		if err := q.writeAndConsume(ctx, first, min(prepareBatch, q.load.Partitions-first)); err != nil {
			return fmt.Errorf("create the old partitions: %w", err)
		}
	}
	if q.load.Idle > 0 {
		if err := pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error { return q.addIdlePartitions(ctx, tx) }); err != nil {
			return fmt.Errorf("create the idle partitions: %w", err)
		}
	}
	// A database with old partitions has statistics, and has long since written them to disk.
	for _, statement := range []string{"VACUUM (ANALYZE)", "CHECKPOINT"} {
		if _, err := db.Exec(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}

// writeAndConsume sends one message through each of n partitions.
func (q *queenClient) writeAndConsume(ctx context.Context, first, n int) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	payloads := make([][]byte, n)
	for i := range payloads {
		// The run never sends this sequence, so it fails if one of these messages is delivered again.
		payloads[i] = verify.Append(nil, verify.Message{Partition: first + i, Sequence: -1})
	}
	if err := (&queenProducer{client: q}).push(ctx, first, 1, payloads); err != nil {
		return err
	}
	for c := q.consumer(n, n); n > 0; {
		got, err := c.Receive(ctx)
		if err == nil && len(got) > 0 {
			err = c.Ack(ctx)
		}
		if err != nil {
			return err
		}
		n -= len(got)
	}
	return nil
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
