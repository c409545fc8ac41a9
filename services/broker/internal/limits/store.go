package limits

import (
	"context"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// Database calls the procedures for quotas and suspensions.
type Database struct{ DB *pgdb.DB }

// NewQuotaStore returns the QuotaStore of a broker.
func NewQuotaStore(db *pgdb.DB) QuotaStore {
	return struct {
		Database
		FlagStore
	}{Database{db}, store.New(db)}
}

// KVQuota holds a tenant's limits and its last measured usage. A nil limit means unlimited.
type KVQuota struct {
	Tenant          uuid.UUID `json:"tenant"`
	Granted         bool      `json:"granted"` // there is a quota row
	Enabled         bool      `json:"enabled"`
	MaxRows         *int64    `json:"maxRows"`
	MaxBytes        *int64    `json:"maxBytes"`
	MaxTimers       *int64    `json:"maxTimers"`
	MaxHorizonS     *int64    `json:"maxHorizonS"` // seconds
	MaxReadsPerSec  *int64    `json:"maxReadsPerSec"`
	MaxWritesPerSec *int64    `json:"maxWritesPerSec"`
	KVRows          int64     `json:"kvRows"`
	KVBytes         int64     `json:"kvBytes"`
	TimerRows       int64     `json:"timerRows"`
	ComputedAtMs    int64     `json:"computedAtMs"` // Unix time of the measurement, 0 for none
}

// KVQuotas reads the quotas and usage of up to tenants tenants (kv_quota_refresh_v1). Tenants with
// a quota come first, then those closest to a limit.
func (d Database) KVQuotas(ctx context.Context, tenants int) ([]KVQuota, error) {
	var quotas []KVQuota
	err := sqlcall.ForAll(d.DB).Decode(ctx, "read quotas", &quotas, `SELECT queen.kv_quota_refresh_v1($1)`, tenants)
	return quotas, err
}

// Suspensions returns the version of the set of suspended tenants, and the set unless known is that
// version (suspensions_v1). The empty version means that no tenant was ever suspended. erased lists those whose
// erasure has begun or ended.
func (d Database) Suspensions(ctx context.Context, known string) (version string, tenants, erased []uuid.UUID, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "read suspensions", `SELECT * FROM queen.suspensions_v1($1)`, []any{known}, &version, &tenants, &erased)
	return version, tenants, erased, err
}
