package giveway

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/services/internal/lifecycle"
)

// Config configures the throttle.
type Config struct {
	// Look is the amount of work between two polls for other active sessions.
	Look time.Duration
	// Piece is the amount of work between two pauses while other sessions are active. Zero pauses
	// after every call. A pause lasts Factor times as long as the preceding work, up to Most.
	Piece  time.Duration
	Factor int
	Most   time.Duration
	// Memory is how long other sessions count as active after they were last seen, because a single
	// poll can miss them.
	Memory time.Duration
}

// Way tracks whether other sessions are active. All of its Rests share the results of their polls.
type Way struct {
	cfg        Config
	others     func(ctx context.Context) (bool, error)
	lastActive atomic.Pointer[time.Time] // when other sessions were last seen active; nil if never
}

// New returns a Way. others must report whether other sessions are currently active.
func New(cfg Config, others func(ctx context.Context) (bool, error)) *Way {
	return &Way{cfg: cfg, others: others}
}

// Taken reports whether a recent poll found other sessions active.
func (w *Way) Taken() bool {
	met := w.lastActive.Load()
	return met != nil && time.Since(*met) < w.cfg.Memory
}

// poll checks for other active sessions. It ignores errors, because the next step of work will hit
// the same error.
func (w *Way) poll(ctx context.Context) {
	if busy, err := w.others(ctx); err == nil && busy {
		now := time.Now()
		w.lastActive.Store(&now)
	}
}

// Rest tracks the work of one worker since its last pause. It is not safe for concurrent use.
type Rest struct {
	way       *Way
	worked    time.Duration // since the last pause, or the last poll that found the database idle
	sincePoll time.Duration // work since the last poll
}

// Rest returns a Rest with no work recorded.
func (w *Way) Rest() *Rest { return &Rest{way: w} }

// Worked records the duration of a step of work.
func (r *Rest) Worked(took time.Duration) {
	r.worked += took
	r.sincePoll += took
}

// Take pauses if other sessions are active and enough work has accumulated. It returns early if ctx
// ends.
func (r *Rest) Take(ctx context.Context) {
	cfg, polled := r.way.cfg, r.sincePoll >= r.way.cfg.Look
	if polled {
		r.sincePoll = 0
		r.way.poll(ctx)
	}
	switch {
	case !r.way.Taken():
		if polled {
			r.worked = 0
		}
	case r.worked >= cfg.Piece:
		worked := r.worked
		r.worked = 0
		lifecycle.Sleep(ctx, min(time.Duration(cfg.Factor)*worked, cfg.Most))
	}
}
