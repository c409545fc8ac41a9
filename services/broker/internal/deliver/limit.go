package deliver

import (
	"context"
	"time"
)

// popLimit and popLimitKey are the same types as in package store, which is released and gets no new names.
type (
	popLimit = struct {
		Limited bool
		Shared  bool
		Wait    time.Duration
	}
	popLimitKey = struct{ PopLimit struct{} }
)

// reportingLimit returns a context with which a claim sets p.limit.
func (p *popState) reportingLimit(ctx context.Context) context.Context {
	return context.WithValue(ctx, popLimitKey{}, &p.limit)
}
