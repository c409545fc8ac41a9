package failover_test

import (
	"fmt"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/audit"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// drill is two brokers, a sweeper and a maintainer under a checked load, while a test breaks their
// database. Nothing restarts them.
type drill struct {
	t                *testing.T
	load             *audit.Load
	spool            bool
	statementTimeout time.Duration
	ended            []<-chan struct{} // one for each service

	fault string            // the current one
	times *tabwriter.Writer // one row for each promotion
}

// withAndWithoutSpool runs a test in both modes at once.
func withAndWithoutSpool(t *testing.T, test func(t *testing.T, spool bool)) {
	t.Helper()
	for name, spool := range map[string]bool{"with a spool": true, "without a spool": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, spool)
		})
	}
}

func startDrill(t *testing.T, setup harness.Setup, statementTimeout time.Duration) *drill {
	t.Helper()
	timeout := fmt.Sprint("QUEEN_STMT_TIMEOUT_MS=", statementTimeout.Milliseconds())
	setup.Brokers, setup.Sweepers = 2, 1
	setup.Env, setup.SweeperEnv = append(setup.Env, timeout), append(setup.SweeperEnv, timeout)
	inst := harness.StartSetup(t, setup)
	maintainer := harness.StartMaintainer(t, inst.DB, timeout, "RETENTION_INTERVAL=500")

	var table strings.Builder
	d := &drill{
		t: t, load: audit.Start(t, inst), spool: setup.Spool, statementTimeout: statementTimeout,
		ended: []<-chan struct{}{inst.Each[0].Ended(), inst.Each[1].Ended(), inst.Sweepers[0].Ended(), maintainer.Ended()},
		times: tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0),
	}
	_, _ = fmt.Fprintln(d.times, "fault\tPostgreSQL commits\tfirst delivery\tall load moves")
	t.Cleanup(func() {
		require.NoError(t, d.times.Flush())
		t.Logf("seconds after each promotion; the aim for the first delivery is under 10:\n%s", &table)
	})
	d.load.AwaitProgress()
	return d
}

// begin names the next fault.
func (d *drill) begin(fault string) {
	d.t.Helper()
	d.fault = fault
	d.t.Log(time.Now().Format(time.TimeOnly), fault)
}

// outlastTimeout is called while no standby runs. It lets the waiting commits time out and be
// retried, and checks that nothing is confirmed.
func (d *drill) outlastTimeout() {
	d.t.Helper()
	const forRetries = 3 * time.Second
	since := time.Now()
	time.Sleep(d.statementTimeout + forRetries)
	assert.Empty(d.t, d.load.ConfirmedSince(since), "these had writes confirmed that no standby has")
}

// follow waits until the whole load runs on a new primary, and records how long that took.
func (d *drill) follow(primary *harness.Database, promoted time.Time) {
	d.t.Helper()
	// This commit shows how much of the time the new primary spent waiting for a standby.
	primary.Pool.Reset()
	primary.Exec(d.t, `SELECT pg_logical_emit_message(true, 'drill', '')`)
	commits := time.Since(promoted)
	d.load.AwaitProgress()
	_, _ = fmt.Fprintf(d.times, "%s\t%.1f\t%.1f\t%.1f\n", d.fault, commits.Seconds(), d.load.FirstDelivery(promoted).Seconds(), time.Since(promoted).Seconds())
}

func (d *drill) finish() {
	d.t.Helper()
	d.load.Finish()
	require.Equal(d.t, d.spool, d.load.Buffered() > 0, "pushes were buffered")
	for _, ended := range d.ended {
		select {
		case <-ended:
			d.t.Error("a service has exited")
		default:
		}
	}
}
