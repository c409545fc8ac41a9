package main

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"
)

// The baseline tables have the same columns and storage settings as the product's, so that a ratio
// measures the broker and not the table layout.
const baselineSchema = `
CREATE SCHEMA bench;
CREATE TABLE bench.plain (id BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY, blob BYTEA NOT NULL);
ALTER TABLE bench.plain ALTER COLUMN blob SET STORAGE EXTERNAL;
CREATE TABLE bench.partitions (id UUID PRIMARY KEY, last_offset BIGINT NOT NULL DEFAULT -1) WITH (fillfactor = 70);
CREATE TABLE bench.segments (partition_id UUID, base_offset BIGINT, end_offset BIGINT NOT NULL,
	created_at TIMESTAMPTZ NOT NULL, blob BYTEA NOT NULL, PRIMARY KEY (partition_id, base_offset));
ALTER TABLE bench.segments ALTER COLUMN blob SET STORAGE EXTERNAL;
CREATE TABLE bench.txns (partition_id UUID, base_offset BIGINT, end_offset BIGINT NOT NULL,
	created_at TIMESTAMPTZ NOT NULL, hashes BYTEA NOT NULL, PRIMARY KEY (partition_id, base_offset));`

const (
	plainInsert = `INSERT INTO bench.plain (blob) VALUES ($1)`
	logInsert   = `WITH a AS (
		UPDATE bench.partitions SET last_offset = last_offset + $2 WHERE id = $1
		RETURNING last_offset - $2 + 1 AS base, last_offset AS top, clock_timestamp() AS at
	), s AS (
		INSERT INTO bench.segments SELECT $1, base, top, at, $3 FROM a
	)
	INSERT INTO bench.txns SELECT $1, base, top, at, $4 FROM a`
)

// baselines write a workload directly to PostgreSQL, without a broker:
//
//	A  one INSERT per transaction of the segment that the broker would store
//	B  allocator UPDATE, segment INSERT and sidecar INSERT in one round trip
//	R  one INSERT per transaction of one uncompressed message
type baselines struct {
	load       *workload
	packed     packed
	db         *pgxpool.Pool
	partitions []uuid.UUID
}

func newBaselines(ctx context.Context, w *workload, db *pgxpool.Pool) (*baselines, error) {
	f := &baselines{load: w, db: db}
	var err error
	if f.packed, err = w.pack(); err != nil {
		return nil, err
	}
	if _, err := db.Exec(ctx, baselineSchema); err != nil {
		return nil, fmt.Errorf("create the baseline tables: %w", err)
	}
	for range w.shape.Partitions {
		f.partitions = append(f.partitions, uuid.New())
	}
	if _, err := db.Exec(ctx, `INSERT INTO bench.partitions (id) SELECT unnest($1::uuid[])`, f.partitions); err != nil {
		return nil, fmt.Errorf("create the baseline partitions: %w", err)
	}
	return f, nil
}

// plain is baseline A.
func (f *baselines) plain(ctx context.Context, n int, _ time.Time) (int, error) {
	_, err := f.db.Exec(ctx, plainInsert, f.packed.blobs[n%len(f.packed.blobs)])
	return f.load.shape.Batch, err
}

// log is baseline B.
func (f *baselines) log(ctx context.Context, n int, _ time.Time) (int, error) {
	i := n % len(f.packed.blobs)
	_, err := f.db.Exec(ctx, logInsert, f.partitions[n%len(f.partitions)], f.load.shape.Batch, f.packed.blobs[i], f.packed.hashes[i])
	return f.load.shape.Batch, err
}

// row is baseline R.
func (f *baselines) row(ctx context.Context, n int, _ time.Time) (int, error) {
	_, err := f.db.Exec(ctx, plainInsert, f.load.payloads[n%len(f.load.payloads)][0])
	return 1, err
}

// baselineRun is one run of a baseline.
type baselineRun struct {
	workers int
	send    sender
	done    *loadStats
}

func newBaselineRun(workers int, send sender) *baselineRun {
	return &baselineRun{workers: workers, send: send, done: newLoadStats()}
}

func (r *baselineRun) counts() (pushed, acked int64) { return r.done.messages.Load(), 0 }

func (r *baselineRun) run(ctx context.Context, stop <-chan struct{}, w *window) {
	ctx, cancel := withStop(ctx, stop)
	defer cancel()
	drive(ctx, loop{workers: r.workers, sender: func(int) sender { return r.send }}, w, r.done)
}

func (r *baselineRun) report(b *block) {
	b.push, b.failures, b.err = r.done.latency, r.done.failures.Load(), r.done.err
}
