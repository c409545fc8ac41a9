package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// SpoolRange is a range of bytes of a spool file.
type SpoolRange struct {
	File     uuid.UUID
	From, To int64
	Last     bool // the file ends at To
}

// bundleArguments returns the arguments of log_push_multi_v2. If known is false, partitions are
// resolved by name and the watermarks are ignored.
func bundleArguments(segs []PushSegment, wait LockWait, known bool) []any {
	c := newPushColumns(segs, known)
	return []any{c.queues, c.partitions, c.counts, c.hashes, c.verified, c.blobs, c.tenants, c.pids, c.windows, c.suspectSegs, c.suspectBases, wait.millis()}
}

// scanBundle runs a call that takes the arguments of log_push_multi_v2 and then more. It repeats the
// call without partition ids if one of them is stale.
//
// The procedure applies wait once it has found its partitions, which only services lock. Before that the call
// yields, because an application's transaction may be creating the queue.
func (s *Store) scanBundle(ctx context.Context, name, call string, segs []PushSegment, wait LockWait, more []any, dest ...any) error {
	caller := sqlcall.ForEach(s.db, segs, func(g *PushSegment) uuid.UUID { return g.Tenant }).YieldingFor(time.Duration(wait))
	err := caller.Row(ctx, name, call, append(bundleArguments(segs, wait, true), more...), dest...)
	if vanished(err) && anyKnown(segs) {
		err = caller.Row(ctx, name, call, append(bundleArguments(segs, wait, false), more...), dest...)
	}
	return err
}

// RevokeFence waits for the running pushes with a fence and rejects later ones
// (spool_revoke_fence_v1).
func (s *Store) RevokeFence(ctx context.Context, fence int64) error {
	return sqlcall.ForAll(s.db).Row(ctx, "revoke a fence", `SELECT queen.spool_revoke_fence_v1($1)`, []any{fence}, new(bool))
}

// ErrSpoolMoved means that the drained position of a spool file is not where the caller expected.
var ErrSpoolMoved = errors.New("the drained position has moved")

// DrainSpool stores the segments of a range of a spool file together with the new position
// (spool_drain_v1). If any result is not PushQueued, no segment was stored and the position has not
// changed. wait must not be SkipLocked.
func (s *Store) DrainSpool(ctx context.Context, r SpoolRange, segs []PushSegment, wait LockWait) ([]PushVerdict, error) {
	var text []byte
	err := s.scanBundle(ctx, "drain the spool",
		`SELECT queen.spool_drain_v1($13, $14, $15, $16, $1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12)`,
		segs, wait, []any{r.File, r.From, r.To, r.Last}, &text)
	if err != nil {
		return nil, err
	}
	if text == nil {
		return nil, ErrSpoolMoved
	}
	results, err := parseResults(text, len(segs))
	if err != nil {
		return nil, fmt.Errorf("drain the spool: %w: %w", sqlcall.ErrUnreadable, err)
	}
	return results, nil
}

// ProbeSizes returns, for each segment, the most transaction ids that the dedup probe reads if the
// segment has no watermark (spool_probe_sizes_v1).
func (s *Store) ProbeSizes(ctx context.Context, segs []PushSegment) (sizes []int64, err error) {
	c := newPushColumns(segs, false)
	err = sqlcall.ForEach(s.db, segs, func(g *PushSegment) uuid.UUID { return g.Tenant }).Row(ctx, "read probe sizes",
		`SELECT queen.spool_probe_sizes_v1($1, $2, $3)`, []any{c.tenants, c.queues, c.partitions}, &sizes)
	return sizes, err
}
