package settle_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestAWaitOrAHaltIsAnnouncedInsteadOfTheRelease(t *testing.T) {
	t.Parallel()
	cases := map[time.Duration]struct {
		out  store.AckOutcome
		want wire.AckConsequence
	}{
		time.Second:  {store.AckOutcome{OK: true, Released: true, Delay: time.Second}, wire.AckConsequence{DelayMs: 1000}},
		signal.NoEnd: {store.AckOutcome{OK: true, Released: true, Halted: true}, wire.AckConsequence{Halted: true}},
	}
	for wait, c := range cases {
		b := setup(t)
		b.store.outcomes[pid1], b.store.effects = c.out, store.AckEffects{store.EffectApplied, store.EffectHead}
		rs := b.ack(t, item("a", pid1, wire.AckCompleted, "w"), item("b", pid1, wire.AckFailed, "w"))
		require.Zero(t, rs[0].AckConsequence)
		require.Equal(t, c.want, rs[1].AckConsequence)
		require.Equal(t, []time.Duration{wait}, b.held)
		require.Empty(t, b.ended)
	}
}

func TestTheEndOfAWaitIsAnnounced(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.store.outcomes[pid1] = store.AckOutcome{OK: true, WaitEnded: true}
	require.False(t, b.ack(t, item("a", pid1, wire.AckCompleted, ""))[0].LeaseReleased)
	require.Equal(t, []ended{{tenant, pid1, "g", false}}, b.ended)
}
