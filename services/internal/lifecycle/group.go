package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/queenmq/queen/services/internal/logging"
)

// StopTimeoutDefault bounds the stop of a whole group.
const StopTimeoutDefault = 25 * time.Second

var (
	// ErrStop is the cause of the contexts that end because a component stops.
	ErrStop = errors.New("stopping")
	// ErrEnded is reported for a component whose Run returned nil before it was stopped.
	ErrEnded = errors.New("ended by itself")
	// ErrStopTimeout means that a component did not stop before the deadline.
	ErrStopTimeout = errors.New("stop deadline passed")
)

// Component is one part of a process. Every function may be nil.
type Component struct {
	Name string
	// Start returns once the next component may start. Its context ends when
	// the process is asked to stop.
	Start func(ctx context.Context) error
	// Run blocks until its context ends. Returning earlier, with or without an error, is a failure
	// that stops the whole group.
	Run func(ctx context.Context) error
	// Stop releases what Start acquired. It is called before Run's context ends, with a context
	// that carries the stop deadline. A component that has only Stop counts as started from the
	// beginning, so it is stopped even if another one fails to start.
	Stop func(ctx context.Context) error
}

// Config tunes a group.
type Config struct {
	StopTimeout time.Duration // default StopTimeoutDefault
	// StopDelay is how long a running group keeps running after a stop request. It does not count
	// towards StopTimeout.
	StopDelay time.Duration
	// Started is called once every component runs.
	Started func()
	// Asked is called when a stop is requested and StopDelay begins. It is not called if StopDelay
	// is zero.
	Asked func()
	// Stopping is called when the stop begins, before the first component stops.
	Stopping func()
}

// Group is an ordered set of components.
type Group struct {
	cfg        Config
	log        *slog.Logger
	components []Component
	running    []*running
	failures   chan error
}

// running is a component that has been started.
type running struct {
	Component
	cancel context.CancelCauseFunc
	done   chan struct{} // closed when Run has returned
}

// NewGroup returns an empty group.
func NewGroup(cfg Config, log *slog.Logger) *Group {
	if cfg.StopTimeout <= 0 {
		cfg.StopTimeout = StopTimeoutDefault
	}
	return &Group{cfg: cfg, log: log}
}

// Add appends a component, which may depend on those added before it.
func (g *Group) Add(c Component) { g.components = append(g.components, c) }

// Run starts the components, waits until ctx ends or one of them fails, and stops them. If ctx
// ends, it waits for StopDelay first. The error names the component that failed and any that did
// not stop in time, and is nil after a clean stop. A group can run only once.
func (g *Group) Run(ctx context.Context) error {
	g.failures = make(chan error, len(g.components))
	cause := g.startAll(ctx)
	if cause == nil && ctx.Err() == nil {
		if g.cfg.Started != nil {
			g.cfg.Started()
		}
		select {
		case <-ctx.Done():
			cause = g.awaitStopDelay()
		case cause = <-g.failures:
		}
	}
	return errors.Join(cause, g.stopAll(ctx))
}

// awaitStopDelay waits for StopDelay. It returns early with the error of a component that fails
// meanwhile.
func (g *Group) awaitStopDelay() error {
	if g.cfg.StopDelay <= 0 {
		return nil
	}
	if g.cfg.Asked != nil {
		g.cfg.Asked()
	}
	timer := time.NewTimer(g.cfg.StopDelay)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case err := <-g.failures:
		return err
	}
}

// startAll starts the components in order. After a failure or a stop request, it only registers the
// stop-only components. A stop request is not an error.
func (g *Group) startAll(ctx context.Context) error {
	starting, cancel := context.WithCancel(ctx)
	defer cancel()
	var failure error
	for _, c := range g.components {
		if c.Start == nil && c.Run == nil {
			g.running = append(g.running, g.launch(ctx, c))
			continue
		}
		if failure != nil || ctx.Err() != nil {
			continue
		}
		var ok bool
		if ok, failure = g.startOne(starting, cancel, c); ok {
			g.running = append(g.running, g.launch(ctx, c))
		}
		if ctx.Err() != nil && errors.Is(failure, context.Canceled) {
			failure = nil // asked to stop while starting
		}
	}
	return failure
}

// startOne starts c, and reports whether it started and any failure. If an earlier component fails
// meanwhile, it cancels the start and returns that failure.
func (g *Group) startOne(ctx context.Context, cancel context.CancelFunc, c Component) (started bool, failure error) {
	result := make(chan error, 1)
	go func() { result <- c.start(ctx) }()
	select {
	case failure = <-g.failures:
		cancel()
		return <-result == nil, failure
	case err := <-result:
		if err != nil {
			return false, fmt.Errorf("start %s: %w", c.Name, err)
		}
		return true, nil
	}
}

func (c Component) start(ctx context.Context) error {
	if c.Start == nil {
		return nil
	}
	return c.Start(ctx)
}

// launch runs the component on a context that is cancelled only by its own stop, so that it
// outlives the components that depend on it.
func (g *Group) launch(ctx context.Context, c Component) *running {
	own, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	r := &running{Component: c, cancel: cancel, done: make(chan struct{})}
	if c.Run == nil {
		close(r.done)
		return r
	}
	go func() {
		defer close(r.done)
		err := c.Run(own)
		if own.Err() != nil {
			return
		}
		if err == nil {
			err = ErrEnded
		}
		g.failures <- fmt.Errorf("%s: %w", c.Name, err)
	}()
	return r
}

func (g *Group) stopAll(ctx context.Context) error {
	if g.cfg.Stopping != nil {
		g.cfg.Stopping()
	}
	stopping, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx), g.cfg.StopTimeout, ErrStopTimeout)
	defer cancel()
	return g.stopRunning(stopping)
}

// stopRunning stops the started components in reverse order, by the deadline of ctx.
func (g *Group) stopRunning(ctx context.Context) error {
	var problems []error
	for i := len(g.running) - 1; i >= 0; i-- {
		r := g.running[i]
		if err := r.stop(ctx); err != nil {
			g.log.ErrorContext(ctx, "component did not stop cleanly",
				slog.String(logging.KeyComponent, r.Name), logging.Err(err))
			problems = append(problems, fmt.Errorf("stop %s: %w", r.Name, err))
		}
	}
	return errors.Join(problems...)
}

// lastChance is the extra time that each component gets after the deadline has passed, so that only
// the slow component is reported.
const lastChance = 100 * time.Millisecond

// stop stops the component even after the deadline, because cancelling and releasing resources is
// usually immediate.
func (r *running) stop(ctx context.Context) error {
	var err error
	if r.Stop != nil {
		err = r.Stop(ctx)
	}
	r.cancel(ErrStop)
	select {
	case <-r.done:
		return err
	case <-ctx.Done():
	}
	select {
	case <-r.done:
		return err
	case <-time.After(lastChance):
		return errors.Join(err, context.Cause(ctx))
	}
}
