package schema

import "errors"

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
)
