package kv

import (
	"bytes"
	"context"
	"encoding/json"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// Database calls the procedures for keys.
type Database struct{ DB *pgdb.DB }

// KVApply applies one tenant's operations atomically (kv_apply_v1). ops is a JSON array, and the
// result is an array with one element per operation. Invalid operations return *KVRequestError, and a
// required write that was not applied returns *KVPreconditionError.
func (d Database) KVApply(ctx context.Context, tenant uuid.UUID, ops json.RawMessage) (json.RawMessage, error) {
	return kvOperations(ctx, sqlcall.For(d.DB, tenant).Yielding(), `SELECT queen.kv_apply_v1($1, $2)`, tenant, ops)
}

// KVTogether is like KVApply for a batch of operations from several callers (kv_together_v1). It
// waits only briefly for a locked key. After any error the operations must be retried one by one.
func (d Database) KVTogether(ctx context.Context, tenant uuid.UUID, ops json.RawMessage) (json.RawMessage, error) {
	return kvOperations(ctx, sqlcall.For(d.DB, tenant), `SELECT queen.kv_together_v1($1, $2)`, tenant, ops)
}

func kvOperations(ctx context.Context, caller sqlcall.Caller, call string, tenant uuid.UUID, ops json.RawMessage) (json.RawMessage, error) {
	var out []byte
	caller = caller.ConfirmedIf(func() bool { return noWriteApplied(out) })
	if err := caller.Row(ctx, "key/value operations", call, []any{[]byte(ops), tenant}, &out); err != nil {
		return nil, store.KVError(err)
	}
	return out, nil
}

// noWriteApplied reports whether the results include writes, and none of those was applied.
func noWriteApplied(text []byte) (none bool) {
	if !bytes.Contains(text, []byte(`"applied": false`)) { // saves decoding the usual result
		return false
	}
	var results []struct {
		Applied *bool `json:"applied"` // nil for a read
	}
	if json.Unmarshal(text, &results) != nil {
		return true
	}
	for _, r := range results {
		if r.Applied != nil && *r.Applied {
			return false
		}
		none = none || r.Applied != nil
	}
	return none
}

// KVList returns one page of a namespace for the console (kv_list_v1). A malformed namespace
// returns *KVRequestError.
func (d Database) KVList(ctx context.Context, tenant uuid.UUID, p Page) (json.RawMessage, error) {
	var limit *int
	if p.Limit != 0 {
		limit = &p.Limit
	}
	out, err := sqlcall.For(d.DB, tenant).JSON(ctx, "list keys", `SELECT queen.kv_list_v1($1, $2, $3, $4, $5, $6, $7)`,
		tenant, p.Namespace, p.Prefix, p.After, limit, p.KeysOnly, p.IncludeExpired)
	return out, store.KVError(err)
}

// KVNamespaces lists a tenant's namespaces with their row counts (kv_namespaces_v1).
func (d Database) KVNamespaces(ctx context.Context, scope sqlcall.Scope) (json.RawMessage, error) {
	out, err := sqlcall.Within(d.DB, scope).JSON(ctx, "list namespaces", `SELECT queen.kv_namespaces_v1($1)`, scope.Tenant)
	return out, store.KVError(err)
}
