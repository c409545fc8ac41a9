package lifecycle_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/lifecycle"
)

func TestNestedGroup(t *testing.T) {
	t.Parallel()
	broken := errors.New("broken")
	for name, c := range map[string]struct {
		detached bool
		takes    time.Duration // the start of the second inner component; the process stops after a minute
		err      error
		want     []string
	}{
		"starts in order":         {takes: time.Second, want: []string{"+first", "+slow", "+outer", "-outer", "-slow", "-first"}},
		"fails to start":          {takes: time.Second, err: broken, want: []string{"+first", "-first"}},
		"stops while it starts":   {takes: time.Hour, want: []string{"+first", "-first"}},
		"starts after the others": {detached: true, takes: time.Second, want: []string{"+first", "+outer", "+slow", "-outer", "-slow", "-first"}},
		"fails after the others":  {detached: true, takes: time.Second, err: broken, want: []string{"+first", "+outer", "-outer", "-first"}},
		"never starts":            {detached: true, takes: time.Hour, want: []string{"+first", "+outer", "-outer", "-first"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				events := make(chan string, 10)
				component := func(name string, takes time.Duration, err error) lifecycle.Component {
					return lifecycle.Component{Name: name, Start: func(ctx context.Context) error {
						if !lifecycle.Sleep(ctx, takes) {
							return ctx.Err()
						}
						if err == nil {
							events <- "+" + name
						}
						return err
					}, Stop: func(context.Context) error { events <- "-" + name; return nil }}
				}
				detach, log := make(chan struct{}), slog.New(slog.DiscardHandler)
				if c.detached {
					close(detach)
				}
				inner, outer := lifecycle.NewGroup(lifecycle.Config{}, log), lifecycle.NewGroup(lifecycle.Config{}, log)
				inner.Add(component("first", 0, nil))
				inner.Add(component("slow", c.takes, c.err))
				outer.Add(inner.Component("inner", detach))
				outer.Add(component("outer", time.Millisecond, nil))
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()

				require.ErrorIs(t, outer.Run(ctx), c.err)
				require.Len(t, events, len(c.want))
				for _, want := range c.want {
					require.Equal(t, want, <-events)
				}
			})
		})
	}
}
