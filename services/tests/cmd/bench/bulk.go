package main

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/queenmq/queen/pkg/segment"
)

// bulk describes partitions to write directly to the database, which is much faster than pushing.
// They get the segments, hashes and cursors that a broker would have written.
type bulk struct {
	queue      string
	queues     int           // number of queues, named with a namespace and a task; 0: one queue named queue
	partitions int           // per queue
	segments   int           // per partition
	messages   int           // per segment
	age        time.Duration // age of the first segment; the others are spread evenly down to until
	until      time.Duration
	// spread is the largest random amount added to all ages of one partition. Which segments have
	// hashes is decided without it.
	spread time.Duration
	groups int // number of groups with a cursor in every partition
	// unread is the fraction of each partition that the last group has not read. The other groups
	// have read everything.
	unread float64
}

// hashesKept is how long a queue with default options keeps its hashes. Older segments have none.
const hashesKept = time.Hour

// The age of segment g is until + span * (1 - g / segments), plus its partition's share of the
// spread.
const (
	bulkQueue = `SELECT queen.log_provision_v1(array_fill($2::uuid, ARRAY[cardinality(n)]), n, array_fill(NULL::text, ARRAY[cardinality(n)]))
		FROM (SELECT $1::text[] AS n) AS names`
	bulkPartitions = `INSERT INTO queen.log_partitions
			(queue_id, name, last_offset, txns_start, created_at, last_write_at, oldest_live_at, oldest_txn_at)
		SELECT l.id, @prefix || lpad(l.i::text, @digits, '0'), @segments::bigint * @messages - 1, @hashed::bigint * @messages,
			l.now - make_interval(secs => @until::float8 + @span),
			l.now - make_interval(secs => @until::float8 + @span / @segments),
			l.now - make_interval(secs => @until::float8 + @span),
			CASE WHEN @hashed::bigint < @segments
				THEN l.now - make_interval(secs => @until::float8 + @span * (1 - @hashed::float8 / @segments)) END
		FROM (
			SELECT q.id, i, now() - make_interval(secs => @spread::float8 * random()) AS now
			FROM queen.queues AS q, generate_series(0, @partitions::int - 1) AS i
			WHERE q.name = ANY (@queues)
		) AS l`
	// The segments of different partitions are interleaved in the table, as they are after real
	// pushes.
	bulkSegments = `INSERT INTO queen.log_segments (partition_id, base_offset, end_offset, created_at, blob)
		SELECT s.id, s.g * @messages::bigint, (s.g + 1) * @messages::bigint - 1,
			s.created_at + make_interval(secs => @span::float8 * s.g / @segments),
			(@blobs::bytea[])[1 + s.g % cardinality(@blobs::bytea[])]
		FROM (
			SELECT p.id, p.created_at, g
			FROM queen.queues AS q JOIN queen.log_partitions AS p ON p.queue_id = q.id,
				generate_series(0, @segments::bigint - 1) AS g
			WHERE q.name = ANY (@queues)
			ORDER BY g
		) AS s`
	bulkHashes = `INSERT INTO queen.log_txns (partition_id, base_offset, end_offset, created_at, hashes)
		SELECT s.partition_id, s.base_offset, s.end_offset, s.created_at, (
			SELECT string_agg(int8send(hashint8extended(2 * s.base_offset + i, uuid_hash_extended(s.partition_id, 0))), '')
			FROM generate_series(0, 2 * @messages::bigint - 1) AS i)
		FROM queen.queues AS q JOIN queen.log_partitions AS p ON p.queue_id = q.id
		JOIN queen.log_segments AS s ON s.partition_id = p.id AND s.base_offset >= p.txns_start
		WHERE q.name = ANY (@queues)`
	bulkCursors = `INSERT INTO queen.log_consumers (partition_id, consumer_group, committed, total_consumed, created_at)
		SELECT p.id, @group || g.i, g.read - 1, g.read, p.created_at
		FROM queen.queues AS q JOIN queen.log_partitions AS p ON p.queue_id = q.id
		CROSS JOIN LATERAL (
			SELECT i, (p.last_offset + 1) - CASE WHEN i = @groups::int - 1
				THEN ceil(@unread::float8 * (p.last_offset + 1))::bigint ELSE 0 END AS read
			FROM generate_series(0, @groups::int - 1) AS i
		) AS g
		WHERE q.name = ANY (@queues)`
)

// The names of numbered queues use this many distinct namespaces and tasks.
const (
	bulkNamespaces = 10
	bulkTasks      = 40
)

// names returns the queue names.
func (k bulk) names() []string {
	if k.queues == 0 {
		return []string{k.queue}
	}
	names := make([]string, k.queues)
	for i := range names {
		names[i] = fmt.Sprintf("team%d.task%d.%s%d", i%bulkNamespaces, i%bulkTasks, k.queue, i)
	}
	return names
}

// defaultTenant owns all data of requests without a tenant header.
var defaultTenant = uuid.MustParse("00000000-0000-0000-0000-000000000001")

// write stores the partitions. Their hashes are synthetic, so no pushed message is a duplicate of a
// stored one.
func (k bulk) write(ctx context.Context, db *pgxpool.Pool, payload func() ([]byte, error)) error {
	blobs, err := k.blobs(payload)
	if err != nil {
		return err
	}
	tx, err := db.Begin(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback(context.WithoutCancel(ctx)) }()
	if _, err := tx.Exec(ctx, bulkQueue, k.names(), defaultTenant); err != nil {
		return fmt.Errorf("create %s: %w", k.queue, err)
	}
	args := pgx.NamedArgs{
		"queues": k.names(), "partitions": k.partitions, "segments": k.segments, "messages": k.messages,
		"until": k.until.Seconds(), "span": (k.age - k.until).Seconds(), "spread": k.spread.Seconds(),
		"hashed": k.withoutHashes(),
		"groups": k.groups, "unread": k.unread, "blobs": blobs,
		"prefix": partitionPrefix, "digits": partitionDigits, "group": groupPrefix,
	}
	for _, step := range []string{bulkPartitions, bulkSegments, bulkHashes, bulkCursors} {
		if _, err := tx.Exec(ctx, step, args); err != nil {
			return fmt.Errorf("write %s: %w", k.queue, err)
		}
	}
	return tx.Commit(ctx)
}

// withoutHashes returns how many segments at the start of a partition are too old to have hashes.
func (k bulk) withoutHashes() int {
	g := 0
	for g < k.segments && k.until+(k.age-k.until)*time.Duration(k.segments-g)/time.Duration(k.segments) > hashesKept {
		g++
	}
	return g
}

func (k bulk) blobs(payload func() ([]byte, error)) ([][]byte, error) {
	packer, err := segment.NewPacker(zstdLevel)
	if err != nil {
		return nil, err
	}
	var blobs [][]byte
	for range distinctBodies {
		payloads := make([][]byte, k.messages)
		for i := range payloads {
			if payloads[i], err = payload(); err != nil {
				return nil, err
			}
		}
		blob, _, err := packPayloads(packer, payloads)
		if err != nil {
			return nil, err
		}
		blobs = append(blobs, blob)
	}
	return blobs, nil
}
