package system

import (
	"bytes"
	"context"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/store" //nolint:depguard // the calls must be exactly those of the broker
	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

// procedures returns the calls of a broker whose caches know the partitions and their dedup windows.
func (s *session) procedures() *side {
	const (
		defaultWindow = 3600
		maxBytes      = 16 << 20
	)
	db, tenant := store.New(s.pool), store.DefaultTenant()
	push := func(ctx context.Context, b batch) error {
		var segments []store.PushSegment
		for _, p := range b.partitions {
			segments = append(segments, store.PushSegment{
				Tenant: tenant, Queue: queueName, Partition: p.Name, PartitionID: p.ID,
				Count: 1, Hashes: newHash(), Blob: s.blob, Verified: p.Offset - 1, Window: defaultWindow,
			})
		}
		results, err := db.PushBundle(ctx, segments, store.SkipLocked)
		return expectEach(b, results, err, func(r store.PushVerdict) bool { return r.Status == store.PushQueued })
	}
	claim := func(ctx context.Context, b batch) error {
		var names []string
		var ids []uuid.UUID
		for _, p := range b.partitions {
			names, ids = append(names, p.Name), append(ids, p.ID)
		}
		result, err := db.PopList(ctx, queueName, names, false, store.Pop{
			Tenant: tenant, Group: groupName, Worker: b.worker, Budget: s.load.PopBatch, MaxPartitions: len(names), PartitionIDs: ids,
			MaxBytes: maxBytes, MaxStoredBytes: maxBytes, Conflation: &store.Conflation{MaxPartitions: len(names)},
		})
		return expectEach(b, result.Claimed, err, func(p store.Popped) bool { return p.Messages() == 1 && bytes.Equal(p.Segments[0].Blob, s.blob) })
	}
	ack := func(ctx context.Context, b batch) error {
		var rows []store.AckRow
		for _, p := range b.partitions {
			rows = append(rows, store.AckRow{PartitionID: p.ID, Group: groupName, Worker: b.worker, End: p.Offset, Count: 1})
		}
		outcomes, err := db.AckWhole(ctx, rows)
		return expectEach(b, outcomes, err, func(o store.BatchOutcome) bool { return o.Committed })
	}
	return &side{settings: "RESET plan_cache_mode; RESET enable_seqscan", calls: [...]func(context.Context, batch) error{push, claim, ack}}
}

// expectEach returns err, or an error unless each partition of the batch has a good result.
func expectEach[T any](b batch, results []T, err error, good func(T) bool) error {
	if err != nil {
		return err
	}
	return expectCount(len(slices.DeleteFunc(results, func(r T) bool { return !good(r) })), len(b.partitions))
}

// The plain statements lock and write the same rows as the procedures. They take ids and offsets from
// the caller, and leave out the queue's options, budgets, the dedup probe and first contact.
const (
	plainPush = `WITH moved AS (
			UPDATE queen.log_partitions AS p SET last_offset = u.position
			FROM (SELECT unnest($1::uuid[]), unnest($2::bigint[]), unnest($3::bytea[]), unnest($4::bytea[])) AS u (id, position, hashes, blob)
			CROSS JOIN LATERAL (SELECT ctid FROM queen.log_partitions
				WHERE id = u.id AND last_offset = u.position - 1 FOR NO KEY UPDATE SKIP LOCKED) AS locked
			WHERE p.ctid = locked.ctid
			RETURNING u.*
		), segments AS (
			INSERT INTO queen.log_segments (partition_id, base_offset, end_offset, created_at, blob)
			SELECT id, position, position, now(), blob FROM moved
		)
		INSERT INTO queen.log_txns (partition_id, base_offset, end_offset, created_at, hashes)
		SELECT id, position, position, now(), hashes FROM moved`

	plainClaim = `UPDATE queen.log_consumers AS c
		SET worker_id = $4, batch_end = u.position, lease_acquired_at = now(), lease_expires_at = now() + $5::interval,
			attempt_offset = u.position, attempt_count = 1
		FROM (SELECT unnest($1::uuid[]), unnest($2::bigint[])) AS u (id, position)
		CROSS JOIN LATERAL (SELECT ctid FROM queen.log_consumers
			WHERE partition_id = u.id AND consumer_group = $3 AND committed = u.position - 1 AND worker_id IS NULL FOR UPDATE SKIP LOCKED) AS locked
		WHERE c.ctid = locked.ctid
		RETURNING (SELECT blob FROM queen.log_segments WHERE partition_id = u.id AND base_offset = u.position)`

	plainAck = `UPDATE queen.log_consumers AS c
		SET committed = u.position, total_consumed = c.total_consumed + 1,
			worker_id = NULL, batch_end = NULL, lease_expires_at = NULL, attempt_offset = NULL, attempt_count = 0
		FROM (SELECT unnest($1::uuid[]), unnest($2::bigint[])) AS u (id, position)
		CROSS JOIN LATERAL (SELECT ctid FROM queen.log_consumers
			WHERE partition_id = u.id AND consumer_group = $3 AND worker_id = $4 AND batch_end = u.position FOR UPDATE SKIP LOCKED) AS locked
		WHERE c.ctid = locked.ctid`
)

// plainStatements returns one prepared statement for each call, as a floor for the procedures.
func (s *session) plainStatements() *side {
	exec := func(ctx context.Context, b batch, statement string, args ...any) error {
		return s.pool.Do(ctx, "plain statement", func(ctx context.Context, conn *pgx.Conn) error {
			tag, err := conn.Exec(ctx, statement, args...)
			if err != nil {
				return err
			}
			return expectCount(int(tag.RowsAffected()), len(b.partitions))
		})
	}
	push := func(ctx context.Context, b batch) error {
		var hashes, blobs [][]byte
		for range b.partitions {
			hashes, blobs = append(hashes, newHash()), append(blobs, s.blob)
		}
		ids, offsets := b.columns()
		return exec(ctx, b, plainPush, ids, offsets, hashes, blobs)
	}
	claim := func(ctx context.Context, b batch) error {
		ids, offsets := b.columns()
		return s.pool.Do(ctx, "plain statement", func(ctx context.Context, conn *pgx.Conn) error {
			rows, _ := conn.Query(ctx, plainClaim, ids, offsets, groupName, b.worker, workload.Lease) // CollectRows returns the error
			blobs, err := pgx.CollectRows(rows, pgx.RowTo[[]byte])
			return expectEach(b, blobs, err, func(blob []byte) bool { return bytes.Equal(blob, s.blob) })
		})
	}
	ack := func(ctx context.Context, b batch) error {
		ids, offsets := b.columns()
		return exec(ctx, b, plainAck, ids, offsets, groupName, b.worker)
	}
	// With array arguments, PostgreSQL would plan every call again. The procedures set the same themselves.
	return &side{settings: "SET plan_cache_mode = force_generic_plan; SET enable_seqscan = off", calls: [...]func(context.Context, batch) error{push, claim, ack}}
}
