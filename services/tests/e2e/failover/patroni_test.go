package failover_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// The services keep their default timeouts, so that short ones do not improve the reported times.
func TestLoadSurvivesTwentyFaultsOfPatroni(t *testing.T) {
	t.Parallel()
	longtest.Skip(t)
	type fault struct {
		name string
		run  func(d patroniDrill, primary *harness.Member)
	}
	faults := slices.Concat(
		slices.Repeat([]fault{{"kill the primary", patroniDrill.kill}}, 5),
		slices.Repeat([]fault{{"freeze the primary", patroniDrill.freeze}}, 5),
		slices.Repeat([]fault{{"switch over", patroniDrill.switchOver}}, 5),
		slices.Repeat([]fault{{"stop the standbys", patroniDrill.stopStandbys}}, 3),
		slices.Repeat([]fault{{"kill the standbys, then the primary", patroniDrill.killAll}}, 2),
	)
	random, seed := harness.Seeded(t)
	t.Logf("the order is that of QUEEN_TEST_SEED=%d", seed)
	random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })

	withAndWithoutSpool(t, func(t *testing.T, spool bool) {
		cluster := harness.StartPatroni(t)
		d := patroniDrill{startDrill(t, harness.Setup{Database: cluster.DB, Spool: spool}, 30*time.Second), cluster}
		primary := cluster.AwaitHealthy(t)
		for i, f := range faults {
			d.begin(fmt.Sprintf("%2d %s (%s leads)", i+1, f.name, primary.Name))
			f.run(d, primary)
			primary = cluster.AwaitHealthy(t)
			d.load.AwaitProgress()
		}
		d.finish()
	})
}

// patroniDrill has the faults of a cluster. A failed primary stays away until the load runs again.
type patroniDrill struct {
	*drill
	cluster *harness.Patroni
}

func (d patroniDrill) followSuccessor(old *harness.Member) {
	primary := d.cluster.AwaitPrimary(d.t, old)
	d.follow(primary.DB, primary.Promoted(d.t))
}

func (d patroniDrill) kill(primary *harness.Member) {
	primary.Kill(d.t)
	d.followSuccessor(primary)
	primary.Start(d.t)
}

// freeze ends with two primaries, until the old one's Patroni has demoted it.
func (d patroniDrill) freeze(primary *harness.Member) {
	primary.Freeze(d.t)
	d.followSuccessor(primary)
	primary.Thaw(d.t)
}

func (d patroniDrill) switchOver(primary *harness.Member) {
	primary.SwitchOver(d.t)
	d.followSuccessor(primary)
}

// stopStandbys stops both, because Patroni would make the other one synchronous.
func (d patroniDrill) stopStandbys(primary *harness.Member) {
	d.onStandbys(primary, (*harness.Member).Stop)
	d.outlastTimeout()
	d.onStandbys(primary, (*harness.Member).Start)
}

// killAll loses the commits that only the primary had.
func (d patroniDrill) killAll(primary *harness.Member) {
	// Its Patroni would record that no standby is synchronous, and then none would be promoted.
	primary.FreezePatroni(d.t)
	d.onStandbys(primary, (*harness.Member).Kill)
	d.outlastTimeout()
	primary.Kill(d.t)
	d.onStandbys(primary, (*harness.Member).Start)
	d.followSuccessor(primary)
	primary.Start(d.t)
}

func (d patroniDrill) onStandbys(primary *harness.Member, do func(*harness.Member, testing.TB)) {
	for _, m := range d.cluster.Others(primary) {
		do(m, d.t)
	}
}
