// Package hintstest runs hint pools in tests.
package hintstest

import (
	"context"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/testing/logtest"
)

// ProbesUnderWay makes goleak ignore the probes of stopped pools. memberlist does not wait for
// them, and each ends within a heartbeat.
func ProbesUnderWay() goleak.Option {
	return goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode")
}

// Start runs a pool until the test ends or stop is called.
func Start(t *testing.T, pool lifecycle.Component) (stop func()) {
	t.Helper()
	started := make(chan struct{})
	g := lifecycle.NewGroup(lifecycle.Config{Started: func() { close(started) }}, logtest.New(t))
	g.Add(pool)
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- g.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-done)
	})
	t.Cleanup(stop)
	<-started
	return stop
}
