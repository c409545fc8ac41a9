package core_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// schedule schedules a timer that is due now, without sending a hint.
func (e *engine) schedule(queue, key string) {
	e.t.Helper()
	op := fmt.Sprintf(`[{"op":"schedule","queue":%q,"partition":"p","timerKey":%q,"txn":%q,"_messageId":%q,"delayMs":0,"payload":%q}]`,
		queue, key, key, uuid.NewString(), base64.StdEncoding.EncodeToString([]byte(`{}`)))
	_, err := e.store.TimersApply(e.t.Context(), tenant, "", []byte(op))
	require.NoError(e.t, err)
}

// fire fires n timers as a sweeper would, but sends no hint.
func (e *engine) fire(n int) {
	e.t.Helper()
	type timer struct {
		Tenant, MessageID, Token   uuid.UUID
		Queue, Partition, Key, Txn string
		Payload                    []byte
	}
	claimed, err := sqlcall.Rows[timer](e.t.Context(), sqlcall.ForAll(e.db), "test",
		`SELECT r_tenant, r_message_id, r_token, r_queue, r_partition, r_timer_key, r_txn, r_payload
		FROM queen.log_timers_claim_v2(ARRAY(SELECT generate_series(0, 63)::smallint), NULL, 60000, $1)`, n)
	require.NoError(e.t, err)
	require.Len(e.t, claimed, n)
	for _, c := range claimed {
		blob, hashes, err := e.packer.Pack([]segment.Frame{{MessageID: c.MessageID, TransactionID: c.Txn, Payload: c.Payload}})
		require.NoError(e.t, err)
		result, err := sqltest.On(e.t, e.db).Query(`SELECT queen.log_timers_fire_v1(ARRAY[$1::uuid], ARRAY[$2], ARRAY[$3], '{1}',
			ARRAY[$4::bytea], ARRAY[$5::bytea], ARRAY[$6], '{1}', ARRAY[$7::uuid]) -> 0 ->> 'result'`, c.Tenant, c.Queue, c.Partition, hashes, blob, c.Key, c.Token)
		require.NoError(e.t, err)
		require.Equal(e.t, "fired", result)
	}
}

func discovering(r *deliver.Request) {
	r.Route, r.Queue, r.Query.Namespace = deliver.Discover, "", "labels"
}

// delays fires timers one at a time, without hints, for parked pops of every kind. It returns the
// total time that the pops took to find the messages.
func (e *engine) delays(rounds int) (sum time.Duration) {
	e.t.Helper()
	e.configure("labelled", `{"namespace":"labels"}`)
	kinds := map[string][]option{
		"wild": {}, "pinned": {of("p")}, "labelled": {discovering},
	}
	for round := range rounds {
		for queue, options := range kinds {
			found := make(chan time.Time, 1)
			go func() {
				ms, err := e.try(context.Background(), queue, append(options, autoAck, waiting(20*time.Second))...)
				if err != nil || len(ms) != 1 {
					e.t.Errorf("popped %v: %v", ms, err)
				}
				found <- time.Now()
			}()
			require.Eventually(e.t, func() bool { return e.pop.Waiting() == 1 }, 20*time.Second, time.Millisecond)
			e.schedule(queue, fmt.Sprint(round))
			e.fire(1)
			fired := time.Now()
			sum += (<-found).Sub(fired)
		}
	}
	return sum
}

// The periodic recheck finds a message within a second. Without any hints, the quick poll must
// find the message of a fired timer sooner than that.
func TestTheQuickPollFindsFiredTimersSoonerThanTheRecheck(t *testing.T) {
	longtest.Skip(t)
	t.Parallel()
	const rounds = 3
	v := variant{pops: config.Flow{InitialInterval: time.Second}}
	ordinary := assemble(t, pgtest.New(t), v).delays(rounds)
	v.unhinted = true
	quick := assemble(t, pgtest.New(t), v).delays(rounds)
	t.Logf("finding %d messages took %v with that poll and %v without", 3*rounds, quick, ordinary)
	require.Less(t, 2*quick, ordinary)
}
