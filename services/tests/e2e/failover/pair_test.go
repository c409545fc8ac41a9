package failover_test

import (
	"testing"
	"time"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// This is the short form of the test on Patroni: each fault happens once, and timeouts are short.
func TestLoadSurvivesFailoversOfTwoServers(t *testing.T) {
	t.Parallel()
	withAndWithoutSpool(t, func(t *testing.T, spool bool) {
		pair := harness.StartPair(t, harness.Synchronous)
		d := startDrill(t, harness.Setup{
			Database: pair.DB, Spool: spool,
			Env: []string{"QUEEN_PUSH_DEADLINE_MS=3000"},
		}, 2*time.Second)
		primary, standby := pair.First, pair.Second
		promote := func() {
			primary, standby = standby, primary
			promoted := time.Now()
			primary.Promote(t)
			d.follow(primary.DB, promoted)
			standby.Rebuild(t)
		}

		d.begin("freeze the primary") // while it is the first host of the URL
		primary.Freeze(t)
		promote()

		d.begin("kill the primary")
		primary.Kill(t)
		promote()

		d.begin("stop the standby")
		standby.Stop(t)
		d.outlastTimeout()
		standby.Start(t)
		d.load.AwaitProgress()

		d.begin("stop the standby, then kill the primary")
		standby.Stop(t)
		d.outlastTimeout()
		primary.Kill(t)
		standby.Start(t)
		promote()

		d.begin("switch over")
		primary.Stop(t)
		promote()

		d.finish()
	})
}
