package admin

import (
	"errors"

	"github.com/queenmq/queen/services/broker/internal/entry"
)

var (
	// ErrMaintenance rejects a replay or ends a redrive.
	ErrMaintenance = &entry.Error{Kind: entry.KindUnavailable, Text: "push maintenance is on"}
	// ErrNoDeadLetter means that a dead letter was replayed or deleted, or never existed.
	ErrNoDeadLetter = errors.New("no such dead letter")
)
