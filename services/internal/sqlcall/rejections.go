package sqlcall

import (
	"errors"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/google/uuid"
)

// This file has the errors that procedures of several subjects raise.

// CodeAckRejected is the SQLSTATE of a transaction whose ack was rejected.
const CodeAckRejected = "QT001"

// The SQLSTATEs of invariant encryption-in-sql.
const (
	codeMustEncrypt = "QE001"
	codeMissingKey  = "QE002"
)

// MustEncrypt reports whether a write was rolled back because it has a payload in the clear for a
// queue that encrypts. The caller encrypts the payload and tries again.
func MustEncrypt(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == codeMustEncrypt
}

// MissingKey reports whether a call was rolled back because this process lacks an encryption key.
// The text names the key or the variable, and is meant for clients.
func MissingKey(err error) (text string, ok bool) {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || pg.Code != codeMissingKey {
		return "", false
	}
	return pg.Message, true
}

// codeSuspended is the SQLSTATE of a write for a suspended tenant (invariant suspended-tenants).
const codeSuspended = "QC001"

// SuspendedError returns the error with which the database rejects a suspended tenant.
func SuspendedError(tenant uuid.UUID) error {
	return &pgconn.PgError{Severity: "ERROR", Code: codeSuspended, Message: "the tenant is suspended", Detail: tenant.String()}
}

// SuspendedTenant returns the tenant whose suspension made a call fail. Nothing of that call was stored,
// so a call for several tenants can be repeated without that one.
func SuspendedTenant(err error) (tenant uuid.UUID, ok bool) {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || pg.Code != codeSuspended {
		return uuid.Nil, false
	}
	tenant, err = uuid.Parse(pg.Detail)
	return tenant, err == nil
}

// Suspended reports whether a call failed because a tenant is suspended.
func Suspended(err error) bool {
	_, ok := SuspendedTenant(err)
	return ok
}
