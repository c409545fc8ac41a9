package lifecycle

import (
	"context"
	"errors"
)

// Component returns the group as a component of another group, in place of calling Run. Its start
// ends early if detach is closed. The remaining components then start in the background, and a failure
// among them stops the outer group. The outer group's deadline applies to the stop.
func (g *Group) Component(name string, detach <-chan struct{}) Component {
	n := &nested{Group: g, detach: detach, started: make(chan struct{})}
	return Component{Name: name, Start: n.start, Run: n.run, Stop: n.stop}
}

// nested is a group that runs as a component.
type nested struct {
	*Group
	detach  <-chan struct{}
	cancel  context.CancelFunc // ends the start
	started chan struct{}      // closed when the start has ended
	err     error              // of the start; set before started is closed
}

func (n *nested) start(ctx context.Context) error {
	n.failures = make(chan error, len(n.components))
	var starting context.Context
	starting, n.cancel = context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer close(n.started)
		if n.err = n.startAll(starting); n.err == nil && starting.Err() == nil && n.cfg.Started != nil {
			n.cfg.Started()
		}
	}()
	select {
	case <-n.detach:
	case <-ctx.Done(): // the outer group calls stop next
	case <-n.started:
		if n.err != nil {
			n.cancel()
			return errors.Join(n.err, n.stopAll(ctx))
		}
	}
	return nil
}

func (n *nested) run(ctx context.Context) error {
	if <-n.started; n.err != nil {
		return n.err
	}
	select {
	case err := <-n.failures:
		return err
	case <-ctx.Done():
		return nil
	}
}

func (n *nested) stop(ctx context.Context) error {
	n.cancel()
	<-n.started
	return n.stopRunning(ctx)
}
