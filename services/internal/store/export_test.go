package store

import (
	"context"
	"time"
)

// PushMulti calls PushBundle with WaitForLocks.
func (s *Store) PushMulti(ctx context.Context, segs []PushSegment) ([]PushVerdict, error) {
	return s.PushBundle(ctx, segs, WaitForLocks)
}

// RefreshStatsPaged is RefreshStats with the given page sizes.
func (s *Store) RefreshStatsPaged(ctx context.Context, every time.Duration, partitions, queues int) (StatsTurn, StatsSummary, error) {
	return s.refreshStats(ctx, every, partitions, queues)
}

// BeginRetainedBytesPaged is BeginRetainedBytes with the given page size.
func (s *Store) BeginRetainedBytesPaged(ctx context.Context, every time.Duration, page int) (*RetainedBytes, StatsTurn, error) {
	return s.beginRetainedBytes(ctx, every, page)
}

// Run executes a statement on the leader's session.
func (m *MaintenanceSession) Run(ctx context.Context, sql string) error {
	return m.do(ctx, "test", func(ctx context.Context) error {
		_, err := m.conn.Exec(ctx, sql)
		return err
	})
}

// Setting reads a parameter of the session.
func (m *MaintenanceSession) Setting(ctx context.Context, name string) (value string, err error) {
	err = m.row(ctx, "test", `SELECT current_setting($1)`, []any{name}, &value)
	return value, err
}

// GroupLagsPaged is GroupLags with the given page size.
func (s *Store) GroupLagsPaged(ctx context.Context, maxQueues, partitions int) ([]GroupLag, error) {
	return s.groupLags(ctx, maxQueues, partitions)
}
