package procedures_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

func conflating(asked bool) store.Pop {
	p := popArgs("g", 10)
	p.Conflation = &store.Conflation{Asked: asked, MaxPartitions: 10}
	return p
}

func TestOnlyACallerThatCanConflateGetsAConflatedLease(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.lay("q", "p", laid{0, 2, hour, nil}, laid{2, 3, hour, nil})
	conflated := func() int64 { return b.Count(`SELECT count(*) FROM queen.log_consumers WHERE conflated`) }

	require.Equal(t, []span{{"p", 4, 4}}, b.wildcard("q", conflating(true)))
	require.Equal(t, int64(1), conflated())
	b.crash()
	require.Equal(t, 5, b.list("q", []string{"p"}, popArgs("g", 10)).Claimed[0].Messages())
	require.Zero(t, conflated())
	b.crash()
	require.Equal(t, []span{{"p", 0, 4}}, b.wildcard("q", popArgs("g", 10)))
	b.crash()
	got := b.list("q", []string{"p"}, conflating(false)).Claimed[0]
	require.Equal(t, 1, got.Messages())
	require.Equal(t, 4, got.DeliveryAttempt)
}

func TestAClaimIgnoresThePolicyThatItsCallerAssumes(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.lay("q", "p", laid{0, 5, hour, nil})
	p := conflating(true)
	result := b.list("q", []string{"p"}, p)
	require.Empty(t, result.States, "the wildcard pop must store the policy first")

	b.registered("q", "g")
	p.Conflation.Any, p.Conflation.All = true, true
	result = b.list("q", []string{"p"}, p)
	require.Equal(t, 5, result.Claimed[0].Messages())
	require.False(t, result.Conflation.All)
}

func TestASinglePartitionPopStoresThePolicyButNoSubscription(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	for _, name := range []string{"a", "b", "c"} {
		b.lay("q", name, laid{0, 3, hour, nil})
	}
	p := conflating(true)
	p.SubMode = "new"
	require.Empty(t, b.specific("q", "a", p))
	require.Equal(t, []span{{"b", 2, 2}}, b.specific("q", "b", conflating(false)))
	require.Equal(t, []span{{"c", 2, 2}}, b.wildcard("q", conflating(false)), "the registration keeps the policy")
}
