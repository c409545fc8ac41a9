package e2e_test

import (
	"bufio"
	"context"
	"encoding/hex"
	"fmt"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	// shortOutage exceeds the statement timeout and the push deadline of the test.
	shortOutage = 4 * time.Second
	// longOutage exceeds requestBound, so every request must get its response during the outage.
	longOutage = 40 * time.Second

	// outageRecovery is how soon after an outage pushes must succeed again. A connection attempt
	// that is in progress takes 5 s to time out.
	outageRecovery = 10 * time.Second

	// requestBound is the timeout of the existing clients. In this test a stalled statement takes 2
	// s to time out and 3 s to cancel. The next step has 10 s for admission and retries, and its
	// last attempt may wait 5 s for a connection.
	requestBound = 30 * time.Second
)

// TestDatabaseFailsForAWhile puts brokers under load and makes PostgreSQL fail temporarily. It
// checks that nothing acknowledged is lost, no request hangs, and the brokers recover without
// leaks.
func TestDatabaseFailsForAWhile(t *testing.T) {
	t.Parallel()
	outage := longtest.Pick(shortOutage, longOutage)
	for name, c := range map[string]struct {
		fail, heal func(t *testing.T, s *harness.Installation)
	}{
		"it is read-only": {setReadOnly, setReadWrite},
		"it does not respond": {
			func(_ *testing.T, s *harness.Installation) { s.Proxy.Stall() },
			func(_ *testing.T, s *harness.Installation) { s.Proxy.Heal() },
		},
		"it resets connections": {
			func(_ *testing.T, s *harness.Installation) { s.Proxy.Cut() },
			func(_ *testing.T, s *harness.Installation) { s.Proxy.Heal() },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := harness.StartSetup(t, harness.Setup{Proxy: true, Env: []string{"QUEEN_STMT_TIMEOUT_MS=2000", "QUEEN_PUSH_DEADLINE_MS=3000"}})
			rng, _ := harness.Seeded(t)
			before := footprints(t, s.Broker)
			x := startLoad(t, s.Broker, queueName(t), rng, loadOptions{pushers: longtest.Pick(2, 6), readers: longtest.Pick(4, 6), pushSize: 4, popStyle: defaultPopStyle(), limit: 3 * time.Minute})
			x.advance(longtest.Pick(20, 100), progressLimit)

			c.fail(t, s)
			select {
			case <-t.Context().Done():
			case <-time.After(outage): // the duration of the outage is part of the test
			}
			stored := x.l.pushedCount()
			c.heal(t, s)
			took := x.advance(longtest.Pick(10, 50), longtest.Pick(progressLimit, outageRecovery))
			t.Logf("%d pushes before, more were stored %s after the outage, slowest request %s", stored, took.Round(time.Millisecond), s.Slowest())
			x.finish()
			require.Less(t, s.Slowest().Took, requestBound, "a request hung: %s", s.Slowest())
			requireNoLeak(t, s.Broker, before)
		})
	}
}

// setReadOnly makes the server behave like a demoted primary: it ends the brokers' sessions, and
// new sessions are read-only.
func setReadOnly(t *testing.T, s *harness.Installation) {
	t.Helper()
	alterDatabase(t, s.DB, "SET default_transaction_read_only = on")
	s.DB.Exec(t, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
		WHERE datname = current_database() AND application_name = 'queen-broker'`)
}

// setReadWrite promotes the server again. Existing sessions stay read-only, as they do on a demoted
// server, so the brokers must discard them.
func setReadWrite(t *testing.T, s *harness.Installation) {
	t.Helper()
	alterDatabase(t, s.DB, "RESET default_transaction_read_only")
}

func alterDatabase(t *testing.T, db *harness.Database, change string) {
	t.Helper()
	tx, err := db.Pool.BeginTx(t.Context(), pgx.TxOptions{AccessMode: pgx.ReadWrite})
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(context.Background()) }()
	_, err = tx.Exec(t.Context(), "ALTER DATABASE "+pgx.Identifier{db.Name}.Sanitize()+" "+change)
	require.NoError(t, err)
	require.NoError(t, tx.Commit(t.Context()))
}

// The test cuts the connections on which a starting broker checks the schema and stores the queue defaults.
func TestBootOutlivesARestartOfTheDatabase(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true, Env: []string{"QUEEN_QUEUE_DEFAULTS={}"}})
	for _, statement := range []string{"queen.schema_files", "queue_defaults_install"} {
		s.Terminate(t)
		lost := s.Proxy.DropResponse(statement)
		s.Restart(t)
		awaitDropped(t, lost)
		s.PushEach(t, queueName(t), "", 1)
	}
}

// Invariant connection-timeouts: both ends of every session send TCP keepalives after 5 s of
// silence. The test reads the kernel's socket timers.
func TestSessionsSendKeepalivesInBothDirections(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc/net/tcp")
	}
	b := harness.StartOne(t)
	b.PushEach(t, queueName(t), "", 1)
	harness.Eventually(t, time.Minute, "both ends of every idle session probe", func() bool {
		sessions := idleSessions(t, b)
		probing := 0
		for _, s := range sockets(t) {
			if (sessions[s.remote] == s.local || sessions[s.local] == s.remote) && s.timer == keepaliveTimer && s.due <= 5*time.Second {
				probing++
			}
		}
		return len(sessions) > 0 && probing == 2*len(sessions)
	})
}

// idleSessions maps the client's port of each idle session of the broker to the
// server's.
func idleSessions(t *testing.T, b *harness.Broker) map[string]string {
	t.Helper()
	rows, err := b.DB.Pool.Query(t.Context(), `SELECT client_port::text, inet_server_port()::text FROM pg_stat_activity
		WHERE datname = current_database() AND application_name = 'queen-broker' AND state = 'idle'`)
	require.NoError(t, err)
	defer rows.Close()
	out := map[string]string{}
	for rows.Next() {
		var client, server string
		require.NoError(t, rows.Scan(&client, &server))
		out[client] = server
	}
	require.NoError(t, rows.Err())
	return out
}

// socket is one row of /proc/net/tcp.
type socket struct {
	local, remote string // ports
	timer         string
	due           time.Duration
}

const (
	keepaliveTimer = "02"
	established    = "01"
	ticks          = 100 // the kernel reports times in hundredths of a second
)

// sockets lists the established connections of this machine.
func sockets(t *testing.T) []socket {
	t.Helper()
	f, err := os.Open("/proc/net/tcp")
	require.NoError(t, err)
	defer func() { _ = f.Close() }()
	var out []socket
	for lines := bufio.NewScanner(f); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		if len(fields) < 6 || fields[3] != established {
			continue
		}
		timer, due, _ := strings.Cut(fields[5], ":")
		n, err := strconv.ParseInt(due, 16, 64)
		require.NoError(t, err)
		out = append(out, socket{hexPort(t, fields[1]), hexPort(t, fields[2]), timer, time.Duration(n) * time.Second / ticks})
	}
	return out
}

func hexPort(t *testing.T, address string) string {
	t.Helper()
	_, text, err := net.SplitHostPort(address)
	require.NoError(t, err)
	raw, err := hex.DecodeString(text)
	require.NoError(t, err)
	return fmt.Sprint(int(raw[0])<<8 | int(raw[1]))
}

// Invariant connection-timeouts: a statement that waits for a lock ends when its client disappears,
// long before its one-minute deadline.
func TestStatementEndsWhenItsClientDisappears(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(s *harness.Installation){
		"the broker is killed":    func(s *harness.Installation) { s.Kill() },
		"the connection is reset": func(s *harness.Installation) { s.Proxy.Cut() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true, Env: []string{"QUEEN_STMT_TIMEOUT_MS=60000"}})
			waiting := stuckPop(t, s.Broker)
			end(s)
			harness.Eventually(t, 10*time.Second, "the server notices", func() bool { return waitingStatements(t, s.Broker) == 0 })
			waiting.cancel()
		})
	}
}

// Invariant connection-timeouts: if the broker's cancel request cannot reach the server, the
// server's own statement timeout fires 5 s later.
func TestServerTimesOutAStatementThatCannotBeCancelled(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true, Env: []string{"QUEEN_STMT_TIMEOUT_MS=2000"}})
	waiting := stuckPop(t, s.Broker)
	s.Proxy.Stall()
	harness.Eventually(t, 15*time.Second, "the server cancels", func() bool { return waitingStatements(t, s.Broker) == 0 })
	s.Proxy.Heal()
	waiting.cancel()
}

// stuckRequest is a request whose statement waits for a lock that the test holds.
type stuckRequest struct{ cancel context.CancelFunc }

// stuckPop sends a pop whose claim has to wait.
func stuckPop(t *testing.T, b *harness.Broker) stuckRequest {
	t.Helper()
	q := queueName(t)
	b.PushEach(t, q, "p", 1)
	lockTable(t, b, "log_consumers")
	ctx, cancel := context.WithCancel(t.Context())
	w := park(ctx, b, harness.PopPartitionPath(q, "p", ""))
	t.Cleanup(func() { cancel(); <-w.done })
	harness.Eventually(t, time.Minute, "the claim waits", func() bool { return waitingStatements(t, b) > 0 })
	return stuckRequest{cancel}
}
