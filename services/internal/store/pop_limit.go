package store

import (
	"context"
	"time"
)

// popLimit is what a claim reports about the rate limits of its group. This package gets no new exported names, so the
// broker declares the same types, and passes a pointer to this one in the context.
type popLimit = struct {
	Limited bool          // the group has a limit, for itself or for its partitions
	Shared  bool          // it has one for itself; only PopList reports that
	Wait    time.Duration // until that one allows a message
}

type popLimitKey = struct{ PopLimit struct{} }

func reportLimit(ctx context.Context, limit popLimit) {
	if to, ok := ctx.Value(popLimitKey{}).(*popLimit); ok {
		*to = limit
	}
}
