package app

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/internal/hints"
	"github.com/queenmq/queen/services/internal/testing/hintstest"
	"github.com/queenmq/queen/services/internal/testing/logtest"
)

const timeout = 20 * time.Second

// fakeLoop records the hints it receives.
type fakeLoop struct {
	due  chan time.Time
	kick chan struct{}
}

func (c fakeLoop) Due(at time.Time) { c.due <- at }
func (c fakeLoop) Kick()            { c.kick <- struct{}{} }

func poolConfig(port, peer int) hints.Config {
	return hints.Config{
		Enabled: true, Peers: fmt.Sprintf("127.0.0.1:%d", peer), Port: port, BindAddr: "127.0.0.1",
		Heartbeat: 200 * time.Millisecond, DeadThreshold: time.Second,
	}
}

func installation(context.Context) (uuid.UUID, error) { return uuid.UUID{9}, nil }

func await[T any](t *testing.T, from <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-from:
	case <-time.After(timeout):
		t.Fatal("nothing came")
	}
	return v
}

func TestBrokerAndSweeperExchangeHints(t *testing.T) {
	t.Parallel()
	log := logtest.New(t)
	received := make(chan hints.Hint, 10)
	brokerPort, sweeperPort := freeport.For(t), freeport.For(t)
	broker, err := hints.New(poolConfig(brokerPort, sweeperPort), hints.Deps{
		ID: "b", Role: hints.Broker, Installation: installation, Log: log, Meter: noop.Meter{},
		Receive: func(h hints.Hint) { received <- h },
	})
	require.NoError(t, err)
	c := fakeLoop{make(chan time.Time, 10), make(chan struct{}, 10)}
	sweeperLog, said := logtest.NewRecorder()
	m, err := newMesh(poolConfig(sweeperPort, brokerPort), hints.Deps{
		ID: "s", Installation: installation, Log: sweeperLog, Meter: noop.Meter{},
	}, c)
	require.NoError(t, err)
	hintstest.Start(t, broker.Component())
	hintstest.Start(t, m.Component())
	require.Eventually(t, func() bool {
		return broker.Stats().Alive == 1 && strings.Contains(said.String(), "peer joined")
	}, timeout, time.Millisecond, "each knows the other")

	at := time.Date(2026, 5, 4, 3, 2, 1, 0, time.UTC)
	broker.Send(hints.Hint{Kind: hints.TimerDue, At: at})
	require.True(t, at.Equal(await(t, c.due)))
	broker.Send(hints.Hint{Kind: hints.FlagsChanged})
	await(t, c.kick)

	tenant := uuid.UUID{15: 1}
	m.pushed(tenant, "q", "p", 3)
	require.Equal(t, hints.Hint{Kind: hints.Pushed, Tenant: tenant, Queue: "q", Partition: "p", Count: 3}, await(t, received))
	require.Empty(t, c.due)
	require.Empty(t, c.kick)
}
