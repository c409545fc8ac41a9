package forwarding_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// lateBy is how long a late claim is held after its pop got a response. A broker hands a lost claim back
// repeatedly, and this makes the first repeat miss it too.
const lateBy = 4 * time.Second

// interruption is a failure of the preferred broker while its proxy holds a call to the database.
type interruption struct {
	failure
	// late holds the statement, which then runs after the client got its response. Otherwise the
	// statement has committed and its response is held.
	late  bool
	spool bool
}

// eachInterruption runs a test for each kind. interrupt calls send, which starts a request, and makes
// the preferred broker fail at the statement. The function that it returns lets the call go on.
func eachInterruption(t *testing.T, test func(t *testing.T, c *cluster, interrupt func(sql string, send func()) func())) {
	t.Helper()
	for _, i := range []interruption{
		{failure: killed}, {failure: killed, late: true, spool: true},
		{failure: frozen, spool: true}, {failure: frozen, late: true},
		{failure: disconnected}, {failure: disconnected, late: true},
		{failure: databaseCut, spool: true},
	} {
		t.Run(fmt.Sprintf("%s,late=%t", i.name, i.late), func(t *testing.T) {
			t.Parallel()
			c := start(t, harness.Setup{Spool: i.spool})
			test(t, c, func(sql string, send func()) func() {
				hold := c.preferred.database.HoldResponse
				if i.late {
					hold = c.preferred.database.HoldStatement
				}
				held := hold(sql)
				t.Cleanup(held.Release)
				send()
				await(t, "the preferred broker calls the database", held.Caught)
				i.begin(t, c)
				return func() {
					if i.late && sql == claimSQL {
						time.Sleep(lateBy)
					}
					held.Release()
					c.heal(t)
					if i.late {
						await(t, "the late statement has run", held.Done)
					}
				}
			})
		})
	}
}

func TestAnInterruptedPushIsStoredOnce(t *testing.T) {
	t.Parallel()
	eachInterruption(t, func(t *testing.T, c *cluster, interrupt func(string, func()) func()) {
		for _, options := range []string{noDedup, `{}`} {
			q := c.queue(t, options)
			c.push(t, q, 0, 1)
			batch := items(q, 1, 3)
			batch[0].TransactionID = "chosen" // the other id is generated
			var results []harness.PushResult
			var resume func()
			c.serves(t, push, "failed", func() {
				var response func(*testing.T) []harness.PushResult
				resume = interrupt(pushSQL, func() {
					response = background(func() ([]harness.PushResult, error) { return c.entry.TryPush(t.Context(), batch...) })
				})
				results = response(t)
			})
			c.entry.PushQueued(t, items(q, 3, 4)...)
			resume()
			c.push(t, q, 4, 5)

			popped := c.pop(t, q, "")
			require.Equal(t, numbers(0, 5), popped.Payloads(), options)
			for i, r := range results {
				m := popped.Messages[1+i]
				require.Equal(t, harness.PushResult{Index: i, MessageID: m.ID, TransactionID: m.TransactionID, QueueName: q, Status: "queued"}, r, options)
			}
			require.Zero(t, c.preferred.Metric(t, "queen_file_buffer_pending"), "only the receiving broker spools")
		}
	})
}

// The transaction of the killed broker can still commit while entry looks for its messages.
func TestAPushThatWaitsForALockWhenItsBrokerDiesIsStoredOnce(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{})
	db := c.entry.DB
	for options, want := range map[string]struct {
		repeat string
		stored []string
	}{
		noDedup: {"queued", []string{"0", "0", "1"}},
		`{}`:    {"duplicate", []string{"0", "1"}},
	} {
		q := c.queue(t, options)
		batch := items(q, 0, 2)
		batch[0].TransactionID = "repeated"
		c.forwards(t, push, func() { c.entry.PushQueued(t, batch[0]) })
		tx, err := db.Pool.Begin(t.Context())
		require.NoError(t, err)
		defer func() { _ = tx.Rollback(t.Context()) }()
		_, err = tx.Exec(t.Context(), `SELECT FROM queen.log_partitions WHERE id = $1 FOR UPDATE`, db.PartitionID(t, q, "p"))
		require.NoError(t, err)

		failed := c.entry.ServedLocally(t, push, "failed")
		response := background(func() ([]harness.PushResult, error) { return c.entry.TryPush(t.Context(), batch...) })
		harness.Eventually(t, timeout, "the push waits for the lock", func() bool {
			return harness.Value[bool](t, db, `SELECT EXISTS (SELECT FROM pg_stat_activity WHERE $1 = ANY (pg_blocking_pids(pid)))`, tx.Conn().PgConn().PID())
		})
		c.preferred.Kill()
		harness.Eventually(t, timeout, "entry takes over", func() bool { return c.entry.ServedLocally(t, push, "failed") > failed })
		require.NoError(t, tx.Rollback(t.Context()))
		results := response(t)
		require.Equal(t, []string{want.repeat, "queued"}, []string{results[0].Status, results[1].Status})
		c.heal(t)
		require.Equal(t, want.stored, c.stored(t, q))
	}
}

// complete requires the first delivery of the numbers in [from, to), and acks them if they are leased.
func (c *cluster) complete(t *testing.T, q string, popped harness.Popped, from, to int) {
	t.Helper()
	require.Equal(t, numbers(from, to), popped.Payloads(), "the cursor is %+v", c.entry.DB.Cursor(t, q, "p", "g"))
	require.Equal(t, 1, popped.Messages[0].DeliveryAttempt)
	if popped.LeaseID != "" {
		c.entry.AckOK(t, "g", popped.Acks("completed")...)
	}
	require.EqualValues(t, to-1, c.entry.DB.Committed(t, q, "p", "g"))
}

// knownQueue returns a queue whose group has completed message 0, so that its next claim is not spent on
// first contact. Messages 1 and 2 are pending.
func (c *cluster) knownQueue(t *testing.T) string {
	t.Helper()
	q := c.queue(t, `{}`)
	c.push(t, q, 0, 1)
	c.complete(t, q, c.pop(t, q, wait), 0, 1)
	c.push(t, q, 1, 3)
	return q
}

func TestAnInterruptedClaimLosesNothingAndLeavesNoLease(t *testing.T) {
	t.Parallel()
	eachInterruption(t, func(t *testing.T, c *cluster, interrupt func(string, func()) func()) {
		for _, query := range []string{"", wait + "&autoAck=true"} {
			t.Log(query)
			q := c.knownQueue(t)
			var resume func()
			c.serves(t, claim, "failed", func() {
				var response func(*testing.T) harness.Popped
				resume = interrupt(claimSQL, func() { response = c.startPop(t.Context(), q, query) })
				c.complete(t, q, response(t), 1, 3)
			})
			c.entry.PushQueued(t, items(q, 3, 4)...) // for a late claim to find
			resume()
			c.complete(t, q, c.pop(t, q, wait), 3, 4)
		}
	})
}

func TestAClaimIsHandedBackIfItsClientHasGone(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{})
	for _, query := range []string{"", wait, wait + "&autoAck=true"} {
		t.Log(query)
		q := c.knownQueue(t)
		held := c.preferred.database.HoldResponse(claimSQL)
		ctx, leave := context.WithCancel(t.Context())
		gone := background(func() (error, error) {
			_, err := c.entry.TryPop(ctx, harness.PopPath(q, group+query))
			return err, nil
		})
		await(t, "the claim has committed", held.Caught)
		leave()
		require.ErrorIs(t, gone(t), context.Canceled)
		c.push(t, c.queue(t, `{}`), 0, 1) // other calls go on, and the broker sees the closed connection
		held.Release()
		c.complete(t, q, c.pop(t, q, wait), 1, 3)
	}
}

func TestLaterPushesDoNotOvertakeTheSpool(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{Spool: true})
	q := c.queue(t, noDedup)
	c.push(t, q, 0, 1)
	c.preferred.incoming.Cut()
	c.entry.database.Cut()
	require.Equal(t, "buffered", c.entry.Push(t, items(q, 1, 2)...)[0].Status)

	drain := c.entry.database.HoldStatement("spool_drain")
	c.heal(t)
	await(t, "the drain begins", drain.Caught)
	require.Equal(t, "buffered", c.entry.Push(t, items(q, 2, 3)...)[0].Status)
	drain.Release()
	n, before := 3, c.entry.Forwarded(t, push)
	harness.Eventually(t, timeout, "forwarding resumes", func() bool {
		c.entry.Push(t, items(q, n, n+1)...)
		n++
		return c.entry.Forwarded(t, push) > before
	})
	require.Equal(t, numbers(0, n), c.stored(t, q))
}
