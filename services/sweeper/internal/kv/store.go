package kv

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Database makes the database calls of key maintenance. It is safe for concurrent use.
type Database struct{ DB *pgdb.DB }

// Expired is the result of one KVExpire call.
type Expired struct {
	Deleted  int
	Done     bool          // fewer rows than the limit were found
	Unpruned int           // expired rows that remain
	Capped   bool          // Unpruned reached its cap, so there may be more
	Lag      time.Duration // how long the oldest of them has been expired
}

// KVExpire deletes up to rows expired keys, or 1000 if rows is not positive (kv_expire_step_v1). It
// skips locked rows.
func (d Database) KVExpire(ctx context.Context, shards []int16, rows int) (Expired, error) {
	var out struct {
		Deleted        int   `json:"deleted"`
		Done           bool  `json:"done"`
		Unpruned       int   `json:"unpruned"`
		UnprunedCapped bool  `json:"unprunedCapped"`
		LagMs          int64 `json:"lagMs"`
	}
	err := sqlcall.ForAll(d.DB).Decode(ctx, "prune keys", &out, `SELECT queen.kv_expire_step_v1($1, NULL, $2)`, shards, rows)
	return Expired{
		Deleted: out.Deleted, Done: out.Done, Unpruned: out.Unpruned, Capped: out.UnprunedCapped, Lag: time.Duration(out.LagMs) * time.Millisecond,
	}, err
}

// Usage is the usage of all tenants, largest first.
type Usage struct {
	Tenants []TenantUsage `json:"tenants"`
	// Sampled reports that the numbers were measured on a sample and multiplied by Scale.
	Sampled bool    `json:"sampled"`
	Scale   float64 `json:"scale"`
}

// TenantUsage is the usage of one tenant. The ratios are fractions of its quota, or 0 if it has
// none.
type TenantUsage struct {
	Tenant          uuid.UUID  `json:"tenant"`
	KVRows          int64      `json:"kvRows"`
	KVBytes         int64      `json:"kvBytes"`
	TimerRows       int64      `json:"timerRows"`
	TimerBytes      int64      `json:"timerBytes"`
	TimerOldest     *time.Time `json:"timerOldest"`
	KVQuotaRatio    float64    `json:"kvQuotaRatio"`
	TimerQuotaRatio float64    `json:"timerQuotaRatio"`
}

// KVMeasure measures and stores the usage of all tenants (kv_usage_step_v1). The result lists at
// most tenants of them.
func (d Database) KVMeasure(ctx context.Context, shards []int16, tenants int) (Usage, error) {
	var usage Usage
	err := sqlcall.ForAll(d.DB).Decode(ctx, "measure usage", &usage, `SELECT queen.kv_usage_step_v1($1, NULL, $2)`, shards, tenants)
	return usage, err
}

// TableSize is the storage used by a table.
type TableSize struct {
	Table string // without its schema
	Bytes int64  // including indexes and TOAST
	Dead  int64  // the server's estimate of dead row versions
}

// SweepTables returns the sizes of the key and timer tables, or none if the server withholds them.
func (d Database) SweepTables(ctx context.Context) ([]TableSize, error) {
	const call = `SELECT t.name, t.bytes, t.dead FROM jsonb_to_recordset(queen.statistic_v1($q$
		SELECT jsonb_agg(jsonb_build_object('name', u.relname, 'bytes', pg_total_relation_size(u.relid), 'dead', u.n_dead_tup))
		FROM pg_catalog.pg_stat_user_tables AS u WHERE u.relid IN ('queen.kv'::REGCLASS, 'queen.log_timers'::REGCLASS)$q$
	)) AS t (name TEXT, bytes BIGINT, dead BIGINT) ORDER BY t.name`
	return sqlcall.Rows[TableSize](ctx, sqlcall.ForAll(d.DB), "size of the tables of keys and timers", call)
}
