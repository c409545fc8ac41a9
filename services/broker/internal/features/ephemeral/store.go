package ephemeral

import (
	"context"
	"encoding/json"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// Database calls the procedures for declarations and quotas.
type Database struct{ DB *pgdb.DB }

func (s *Service) database() Database { return Database{s.DB.DB} }

// FlagEphemeral is the switch of ephemeral queues. It is on unless it is stored.
const FlagEphemeral store.Flag = "ephemeral_enabled"

// Declaration is a declared ephemeral queue.
type Declaration struct {
	Tenant  uuid.UUID       `json:"tenant"`
	Queue   string          `json:"queue"`
	Options json.RawMessage `json:"options"`
}

// DeclareEphemeral stores the options of an ephemeral queue and returns its declaration
// (eph_config_set_v1).
func (d Database) DeclareEphemeral(ctx context.Context, tenant uuid.UUID, queue string, options json.RawMessage) (json.RawMessage, error) {
	return sqlcall.For(d.DB, tenant).Confirmed().JSON(ctx, "declare ephemeral queue", `SELECT queen.eph_config_set_v1($1, $2, $3::TEXT::JSONB)`, tenant.String(), queue, string(options))
}

// EphemeralOptions returns the stored options of a queue, or nil if it is not declared
// (eph_config_get_v1).
func (d Database) EphemeralOptions(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error) {
	return sqlcall.For(d.DB, tenant).JSON(ctx, "read ephemeral queue", `SELECT queen.eph_config_get_v1($1, $2) -> 'options'`, tenant.String(), queue)
}

// UndeclareEphemeral removes a declaration and reports whether there was one (eph_config_delete_v1).
func (d Database) UndeclareEphemeral(ctx context.Context, tenant uuid.UUID, queue string) (deleted bool, err error) {
	err = sqlcall.For(d.DB, tenant).Confirmed().Row(ctx, "delete ephemeral queue", `SELECT (queen.eph_config_delete_v1($1, $2) -> 'deleted')::BOOLEAN`,
		[]any{tenant.String(), queue}, &deleted)
	return deleted, err
}

// Position is a place in the declarations of all tenants. The zero value is their start.
type Position struct {
	tenant uuid.UUID
	queue  string
}

// EphemeralDeclarations returns up to limit declarations of all tenants, and the position at which
// the next page starts (eph_config_page_v1).
func (d Database) EphemeralDeclarations(ctx context.Context, after Position, limit int) (page []Declaration, next Position, err error) {
	err = sqlcall.ForAll(d.DB).Decode(ctx, "read ephemeral queues", &page, `SELECT queen.eph_config_page_v1($1, $2, $3)`, after.tenant, after.queue, limit)
	if len(page) == 0 {
		return nil, after, err
	}
	last := page[len(page)-1]
	return page, Position{last.Tenant, last.Queue}, err
}

// Quota is a tenant's grant for ephemeral queues. A nil limit means unlimited.
type Quota struct {
	Tenant        uuid.UUID `json:"tenant"`
	Enabled       bool      `json:"enabled"`
	MaxBytes      *int64    `json:"maxBytes"`
	MaxQueues     *int64    `json:"maxQueues"`
	MaxMsgsPerSec *int64    `json:"maxMsgsPerSec"`
}

// EphemeralQuotas reads the grants of up to tenants tenants (eph_quota_list_v1).
func (d Database) EphemeralQuotas(ctx context.Context, tenants int) (quotas []Quota, err error) {
	err = sqlcall.ForAll(d.DB).Decode(ctx, "read ephemeral quotas", &quotas, `SELECT queen.eph_quota_list_v1($1)`, tenants)
	return quotas, err
}
