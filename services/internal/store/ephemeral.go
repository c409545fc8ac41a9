package store

import (
	"context"
	"encoding/json"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// FlagEphemeral is the switch of ephemeral queues. It is on unless it is stored.
const FlagEphemeral Flag = "ephemeral_enabled"

// EphemeralDeclaration is a declared ephemeral queue.
type EphemeralDeclaration struct {
	Tenant  uuid.UUID       `json:"tenant"`
	Queue   string          `json:"queue"`
	Options json.RawMessage `json:"options"`
}

// DeclareEphemeral stores the options of an ephemeral queue and returns its declaration
// (eph_config_set_v1).
func (s *Store) DeclareEphemeral(ctx context.Context, tenant uuid.UUID, queue string, options json.RawMessage) (json.RawMessage, error) {
	return sqlcall.For(s.db, tenant).Confirmed().JSON(ctx, "declare ephemeral queue", `SELECT queen.eph_config_set_v1($1, $2, $3::TEXT::JSONB)`, tenant.String(), queue, string(options))
}

// EphemeralOptions returns the stored options of a queue, or nil if it is not declared
// (eph_config_get_v1).
func (s *Store) EphemeralOptions(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error) {
	return sqlcall.For(s.db, tenant).JSON(ctx, "read ephemeral queue", `SELECT queen.eph_config_get_v1($1, $2) -> 'options'`, tenant.String(), queue)
}

// UndeclareEphemeral removes a declaration and reports whether there was one (eph_config_delete_v1).
func (s *Store) UndeclareEphemeral(ctx context.Context, tenant uuid.UUID, queue string) (deleted bool, err error) {
	err = sqlcall.For(s.db, tenant).Confirmed().Row(ctx, "delete ephemeral queue", `SELECT (queen.eph_config_delete_v1($1, $2) -> 'deleted')::BOOLEAN`,
		[]any{tenant.String(), queue}, &deleted)
	return deleted, err
}

// EphemeralPosition is a place in the declarations of all tenants. The zero value is their start.
type EphemeralPosition struct {
	tenant uuid.UUID
	queue  string
}

// EphemeralDeclarations returns up to limit declarations of all tenants, and the position at which
// the next page starts (eph_config_page_v1).
func (s *Store) EphemeralDeclarations(ctx context.Context, after EphemeralPosition, limit int) (page []EphemeralDeclaration, next EphemeralPosition, err error) {
	err = sqlcall.ForAll(s.db).Decode(ctx, "read ephemeral queues", &page, `SELECT queen.eph_config_page_v1($1, $2, $3)`, after.tenant, after.queue, limit)
	if len(page) == 0 {
		return nil, after, err
	}
	last := page[len(page)-1]
	return page, EphemeralPosition{last.Tenant, last.Queue}, err
}

// EphemeralQuota is a tenant's grant for ephemeral queues. A nil limit means unlimited.
type EphemeralQuota struct {
	Tenant        uuid.UUID `json:"tenant"`
	Enabled       bool      `json:"enabled"`
	MaxBytes      *int64    `json:"maxBytes"`
	MaxQueues     *int64    `json:"maxQueues"`
	MaxMsgsPerSec *int64    `json:"maxMsgsPerSec"`
}

// EphemeralQuotas reads the grants of up to tenants tenants (eph_quota_list_v1).
func (s *Store) EphemeralQuotas(ctx context.Context, tenants int) (quotas []EphemeralQuota, err error) {
	err = sqlcall.ForAll(s.db).Decode(ctx, "read ephemeral quotas", &quotas, `SELECT queen.eph_quota_list_v1($1)`, tenants)
	return quotas, err
}
