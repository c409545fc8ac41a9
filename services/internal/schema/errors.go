package schema

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

var (
	// ErrNotReady means that the database has no schema yet, or an older generation than this build
	// needs.
	ErrNotReady = errors.New("the schema is not ready")
	// ErrTooNew means that a newer build, which is not compatible with this one, has upgraded the
	// database.
	ErrTooNew = errors.New("the database is newer than this build admits")
	// ErrServerTooOld means that the PostgreSQL version is too old.
	ErrServerTooOld = errors.New("PostgreSQL 15 or newer is required")
	// ErrEncoding means that Queen cannot be installed because the database is not UTF8.
	ErrEncoding = errors.New("the database must have the encoding UTF8")
	// ErrDamaged means that the database lacks something that Apply cannot restore.
	ErrDamaged = errors.New("the schema is damaged beyond what applying it repairs")
	// ErrPrivilege means that the role lacks a privilege that is needed.
	ErrPrivilege = errors.New("the database role lacks a privilege")
	// ErrBlocked means that a lock was not acquired within the budget.
	ErrBlocked = errors.New("blocked by other sessions")
)

// BlockedError names the sessions that blocked a statement. It unwraps to ErrBlocked and to the
// error of the last attempt.
type BlockedError struct {
	Statement string // shortened
	Waited    time.Duration
	Sessions  []string // one line each; empty if none was visible
	Cause     error
}

// Error implements error.
func (e *BlockedError) Error() string {
	by := "no blocking session could be seen"
	if len(e.Sessions) > 0 {
		by = "blocking sessions: " + strings.Join(e.Sessions, "; ")
	}
	return fmt.Sprintf("no lock for %q within %s; %s", e.Statement, e.Waited.Round(time.Millisecond), by)
}

// Unwrap makes errors.Is(err, ErrBlocked) hold.
func (e *BlockedError) Unwrap() []error {
	if e.Cause == nil {
		return []error{ErrBlocked}
	}
	return []error{ErrBlocked, e.Cause}
}
