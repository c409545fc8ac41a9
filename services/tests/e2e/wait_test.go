package e2e_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// stateOf returns the present state of a wait with the given members.
func (o operator) stateOf(members string) string {
	o.t.Helper()
	return o.do("", "wait", `{"timeout":0,`+members+`}`)["state"].(string)
}

func (o operator) stateAt(offset int) string {
	o.t.Helper()
	return o.stateOf(fmt.Sprintf(`"partition":"p","offset":%d`, offset))
}

// beginWait returns once a wait is waiting at b. The result returns its state.
func (o operator) beginWait(b *harness.Broker, members string) (state func() string) {
	o.t.Helper()
	before, ended := b.Metric(o.t, "queen_waits_waiting"), make(chan harness.Response, 1)
	go func() {
		res, err := b.Call(o.t.Context(), http.MethodPost, o.path("", "wait"), []byte(`{"timeout":30000,`+members+`}`))
		assert.NoError(o.t, err)
		ended <- res
	}()
	harness.Eventually(o.t, 20*time.Second, "the wait", func() bool { return b.Metric(o.t, "queen_waits_waiting") > before })
	return func() string { return (<-ended).Object(o.t)["state"].(string) }
}

const wholeQueue = `"partition":null`

func TestAPushSaysWhereItsMessagesAre(t *testing.T) {
	t.Parallel()
	b := harness.StartSetup(t, harness.Setup{Brokers: 2})
	const body = `{"items":[{"queue":"q","partition":"p","transactionId":"%[1]d","payload":1},{"queue":"q","partition":"p","transactionId":"%[1]d","payload":1},
		{"queue":"q","partition":"p","transactionId":"0","payload":1},{"queue":"q","partition":"p","payload":1},{"queue":"q","partition":"p","payload":1,"delayMs":600000}]}`
	for i := range 4 {
		results := b.Each[i%2].Post(t, "/api/v1/push", fmt.Sprintf(body, i)).Objects(t)
		for n, offset := range []int{2 * i, 2 * i, 0, 2*i + 1} {
			require.Subset(t, results[n], object{"offset": float64(offset), "partitionId": b.DB.PartitionID(t, "q", "p")}, n)
		}
		require.NotContains(t, results[4], "offset")
	}
}

func TestAWaitEndsWithWhatTheGroupDoes(t *testing.T) {
	t.Parallel()
	b := harness.StartSetup(t, harness.Setup{Brokers: 2})
	ack := func(status string) func(operator) {
		return func(o operator) { o.b.AckOK(o.t, o.group, o.next().Ack(status)) }
	}
	for i, c := range []struct {
		state string
		act   func(operator)
	}{
		{"completed", ack("completed")},
		{"completed", func(o operator) { require.Len(t, o.b.Pop(t, o.queue, o.query("autoAck=true")).Messages, 1) }},
		{"skipped", ack("dlq")},
		{"halted", ack("failed")},
		{"paused", func(o operator) { o.do("", "pause", "") }},
		{"paused", func(o operator) { o.do("p", "pause", "") }},
		{"skipped", func(o operator) { o.do("", "seek", `{"toEnd":true}`) }},
		{"skipped", func(o operator) { postOK(t, o.b, "/api/v1/resources/queues/"+o.queue+"/purge", "{}") }},
		{"skipped", func(o operator) { o.b.DeleteQueue(t, o.queue) }},
	} {
		o := operator{t, b.Each[0], fmt.Sprint("q", i), "g"}
		o.b.Configure(t, o.queue, `{"retryLimit":0,"onExhausted":"halt"}`)
		o.b.PushEach(t, o.queue, "p", 1)
		var waits []func() string
		for _, members := range []string{`"partition":"p","offset":0`, `"partitionId":"` + b.DB.PartitionID(t, o.queue, "p") + `"`, wholeQueue} {
			waits = append(waits, o.beginWait(b.Each[1], members))
		}
		c.act(o)
		for _, state := range waits {
			require.Equal(t, c.state, state(), i)
		}
	}
}

// It runs alone, because beside other tests the queue may not drain before the wait times out.
func TestAWaitForAQueueIsForWhatItHeldAtTheStart(t *testing.T) {
	b := harness.StartOne(t)
	o := operator{t, b, "q", "g"}
	o.fillShare("old", 2500)
	state := o.beginWait(b, wholeQueue)
	o.do("new", "pause", "")
	b.PushEach(t, o.queue, "new", 1)
	for popped := 0; popped < 2500; {
		require.EqualValues(t, 1, b.Metric(t, "queen_waits_waiting"))
		got := b.Pop(t, o.queue, o.query("batch=1000&partitions=1000&wait=true"))
		b.AckOK(t, o.group, got.Acks("completed")...)
		popped += len(got.Messages)
	}
	require.Equal(t, "completed", state())
	require.Equal(t, "paused", o.stateOf(wholeQueue))
}

// The changes are made in SQL, so that nothing announces them, and there are too many partitions to ask about in turns.
func TestAWaitForALargeQueueMissesNothingBeforeItsTimeout(t *testing.T) {
	b := harness.StartOne(t)
	o := operator{t, b, "q", "g"}
	b.PushEach(t, o.queue, "p", 1)
	b.DB.Exec(t, `INSERT INTO queen.log_partitions (queue_id, name, last_offset) SELECT q.id, n, 0 FROM queen.queues AS q, generate_series(1, 5000) AS n`)
	b.DB.Exec(t, `INSERT INTO queen.log_consumers (partition_id, consumer_group) SELECT id, 'g' FROM queen.log_partitions`)
	for _, c := range []struct{ state, change, undo string }{
		{"halted", `UPDATE queen.log_consumers SET halted_offset = 0 WHERE partition_id = (SELECT id FROM queen.log_partitions WHERE name = '777')`,
			`UPDATE queen.log_consumers SET halted_offset = NULL WHERE halted_offset = 0`},
		{"paused", `WITH q AS (UPDATE queen.queues SET has_pauses = TRUE RETURNING id)
			INSERT INTO queen.log_pauses (queue_id, consumer_group, partition_name) SELECT id, 'g', '777' FROM q`, `DELETE FROM queen.log_pauses`},
		{"completed", `UPDATE queen.log_consumers SET committed = 0`, `SELECT`},
	} {
		state := o.beginWait(b, wholeQueue)
		b.DB.Exec(t, c.change)
		require.Equal(t, c.state, state())
		b.DB.Exec(t, c.undo)
	}
}

func TestAWaitForSeveralPartitionsTellsHowTheyWerePassed(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	for i, act := range []func(operator){
		func(o operator) { o.do("", "seek", `{"toEnd":true}`) },
		func(o operator) { b.DeleteQueue(t, o.queue) },
		func(o operator) { // a subscription that starts after the messages, before it has cursors
			b.DB.Exec(t, `INSERT INTO queen.consumer_groups_metadata (tenant_id, queue_id, consumer_group, subscription_mode, subscription_timestamp)
				SELECT tenant_id, id, 'g', 'new', now() FROM queen.queues WHERE name = $1`, o.queue)
		},
	} {
		o := operator{t, b, fmt.Sprint("q", i), "g"}
		o.fillShare("p", 20)
		state := o.beginWait(b, wholeQueue)
		act(o)
		require.Equal(t, "skipped", state(), i)
	}
}

func TestAWaitLooksOnceMoreBeforeItReportsATimeout(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	o := operator{t, b, "q", "g"}
	b.PushEach(t, o.queue, "p", 1)
	o.next()
	// The first statement of the wait completes the message, which its own snapshot does not show, and outlasts the timeout.
	b.DB.Exec(t, `ALTER FUNCTION queen.log_wait_begin_v2 RENAME TO begin_wait;
		CREATE FUNCTION queen.log_wait_begin_v2(UUID, TEXT, TEXT, TEXT, UUID, BIGINT, INTEGER, TIMESTAMPTZ, TIMESTAMPTZ,
			OUT TEXT, OUT UUID[], OUT BIGINT[], OUT BIGINT[], OUT TIMESTAMPTZ, OUT TIMESTAMPTZ) LANGUAGE sql SECURITY DEFINER AS $$
			WITH w AS MATERIALIZED (SELECT * FROM queen.begin_wait($1, $2, $3, $4, $5, $6, $7, $8, $9)),
			     c AS (UPDATE queen.log_consumers SET committed = 0 FROM w)
			SELECT w.* FROM w, pg_sleep(0.01) $$`)
	require.Equal(t, "completed", o.do("", "wait", `{"timeout":1}`)["state"])
}

func TestAResumedWaitIsForWhatTheFirstRequestFound(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ status, want string }{"completed": {"completed", "completed"}, "dead": {"dlq", "skipped"}, "purged": {"", "skipped"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, `{}`)
			o.b.PushEach(t, o.queue, "p", 1)
			first := o.do("", "wait", `{"timeout":0}`)
			resume := fmt.Sprintf(`"resume":%q`, first["resume"])
			require.Equal(t, first, o.do("", "wait", `{"timeout":1,`+resume+`}`))
			if c.status == "" {
				require.Equal(t, http.StatusOK, o.b.Post(t, "/api/v1/resources/queues/"+o.queue+"/purge", `{}`).Status)
			} else {
				o.b.AckOK(t, o.group, o.b.Pop(t, o.queue, o.query("wait=true")).Acks(c.status)...)
			}
			o.b.PushEach(t, o.queue, "p", 1)
			o.b.PushEach(t, o.queue, "new", 1)
			require.Equal(t, c.want, o.stateOf(resume))
			require.Equal(t, "timeout", o.stateOf(wholeQueue))
		})
	}
}

func TestAWaitCoversWhatWasSentFromSQL(t *testing.T) {
	t.Parallel()
	o := operator{t, harness.StartOne(t), "q", "g"}
	o.b.Configure(t, o.queue, `{}`)
	o.b.DB.Exec(t, `SELECT queen.send('q', '1', partition => 'p'), queen.send('q', '2', deliver_at => now() + INTERVAL '1 day')`)
	require.Equal(t, "timeout", o.stateOf(wholeQueue))
	require.Equal(t, "timeout", o.do("", "wait", `{"partition":"p","timeout":100}`)["state"])
	o.want(http.StatusNotFound, "", "wait", `{"partition":"other"}`)

	ended := make(chan harness.Response, 1)
	go func() {
		res, err := o.b.Call(t.Context(), http.MethodPost, o.path("", "wait"), []byte(`{"timeout":60000}`))
		assert.NoError(t, err)
		ended <- res
	}()
	harness.StartSweeper(t, o.b.DB)
	popped := o.b.Pop(t, o.queue, o.query("wait=true"))
	require.Empty(t, ended)
	o.b.AckOK(t, o.group, popped.Acks("completed")...)
	require.Equal(t, "completed", (<-ended).Object(t)["state"])
}

func TestAWaitReportsAHaltWhileMessagesAreStaged(t *testing.T) {
	t.Parallel()
	o := operator{t, harness.StartOne(t), "q", "g"}
	o.b.Push(t, harness.Item{Queue: o.queue, Partition: "p", Payload: 1}, harness.Item{Queue: o.queue, Partition: "other", Payload: 1})
	o.b.Pop(t, o.queue, o.query("batch=1"))
	o.b.DB.Exec(t, `SELECT queen.send('q', '2', partition => 'p'), queen.send('q', '2', partition => 'other')`)
	require.Equal(t, "timeout", o.stateOf(wholeQueue))
	o.b.DB.Exec(t, `UPDATE queen.log_consumers SET halted_offset = 0, worker_id = NULL, batch_end = NULL WHERE partition_id = $1`, o.b.DB.PartitionID(t, o.queue, "p"))
	require.Equal(t, "halted", o.do("", "wait", `{"timeout":60000}`)["state"])
	require.Equal(t, "timeout", o.do("", "wait", `{"partition":"other","timeout":100}`)["state"])
}

func TestAWaitReportsAPauseWhileMessagesAreStagedOnlyIfItHoldsOneBack(t *testing.T) {
	t.Parallel()
	o := operator{t, harness.StartOne(t), "q", "g"}
	o.b.Push(t, harness.Item{Queue: o.queue, Partition: "p", Payload: 1})
	o.b.AckOK(t, o.group, o.b.Pop(t, o.queue, o.query("batch=1")).Acks("completed")...)
	o.do("p", "pause", "")
	o.b.DB.Exec(t, `SELECT queen.send('q', '2', partition => 'other')`)
	require.Equal(t, "timeout", o.stateOf(wholeQueue))
	o.b.Push(t, harness.Item{Queue: o.queue, Partition: "p", Payload: 3})
	require.Equal(t, "paused", o.stateOf(wholeQueue))
}

func TestAWaitTellsCompletedMessagesFromThoseThatWerePassed(t *testing.T) {
	t.Parallel()
	completeNext := func(o operator, more string) {
		o.b.AckOK(o.t, o.group, o.b.PopPartition(o.t, o.queue, "p", o.query("batch=1"+more)).Acks("completed")...)
	}
	// expire stands for retention, which deletes the first segments of a partition.
	expire := func(o operator, below int) {
		id := o.b.DB.PartitionID(o.t, o.queue, "p")
		o.b.DB.Exec(o.t, `DELETE FROM queen.log_segments WHERE partition_id = $1 AND base_offset < $2`, id, below)
		o.b.DB.Exec(o.t, `UPDATE queen.log_partitions SET log_start = $2 WHERE id = $1`, id, below)
	}
	for name, c := range map[string]struct {
		act  func(operator)
		want [4]string
	}{
		"no cursor": {func(operator) {}, [...]string{"timeout", "timeout", "timeout", "timeout"}},
		"a late start": {func(o operator) {
			expire(o, 1)
			o.b.Pop(o.t, o.queue, "subscriptionMode=new&consumerGroup="+o.group).RequireEmpty(o.t)
		}, [...]string{"skipped", "skipped", "skipped", "skipped"}},
		"retention before the first pop": {func(o operator) { expire(o, 2); completeNext(o, "") }, [...]string{"skipped", "skipped", "completed", "timeout"}},
		"retention ahead of the cursor":  {func(o operator) { completeNext(o, ""); expire(o, 2) }, [...]string{"completed", "skipped", "timeout", "timeout"}},
		"retention that was passed": {func(o operator) {
			completeNext(o, "")
			expire(o, 2)
			completeNext(o, "")
			expire(o, 4)
			o.b.PopPartition(o.t, o.queue, "p", o.query("")).RequireEmpty(o.t)
		}, [...]string{"completed", "skipped", "skipped", "skipped"}},
		"a deleted message under a lease": {func(o operator) { o.next(); expire(o, 2) }, [...]string{"timeout", "skipped", "timeout", "timeout"}},
		"conflation":                      {func(o operator) { completeNext(o, "&conflation=true") }, [...]string{"skipped", "skipped", "skipped", "completed"}},
		"a purge": {func(o operator) {
			completeNext(o, "")
			postOK(o.t, o.b, "/api/v1/resources/queues/"+o.queue+"/purge", "{}")
		}, [...]string{"completed", "skipped", "skipped", "skipped"}},
		"a seek back": {func(o operator) {
			o.do("", "seek", `{"toEnd":true}`)
			o.do("p", "seek", `{"offset":1}`)
			completeNext(o, "")
		}, [...]string{"skipped", "completed", "timeout", "timeout"}},
		"a pause with an end": {func(o operator) { o.do("", "pause", `{"until":"2999-01-01T00:00:00Z"}`) }, [...]string{"timeout", "timeout", "timeout", "timeout"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, `{}`)
			o.b.PushEach(t, o.queue, "p", 4)
			c.act(o)
			require.Equal(t, c.want, [...]string{o.stateAt(0), o.stateAt(1), o.stateAt(2), o.stateAt(3)})
			require.Equal(t, "timeout", o.stateAt(4))
		})
	}
}

func TestBadWaitsAreRejected(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	require.Equal(t, "completed", o.do("", "wait", "")["state"], "the queue holds nothing")
	require.Equal(t, "completed", o.do("", "wait", `{"timeout":3600000}`)["state"])
	o.b.PushEach(t, o.queue, "p", 1)
	for body, text := range map[string]string{
		`{"offset":0}`: "partition", `{"partition":""}`: "leave it out", `{"partition":"p","offset":-1}`: "offset", `{"partitionId":"p"}`: "UUID",
		`{"timeout":3600001}`: "3600000", `{"timeout":-1}`: "timeout", `{"timeoutMs":1}`: "timeout", `{"partitions":["p"]}`: "partition",
		`{"partitionId":null,"offset":null}`: "delayed or buffered", `{"resume":"1.2.true."}`: "resume", `{"resume":"1.9223372036854775807.false"}`: "resume",
	} {
		require.Contains(t, o.want(http.StatusBadRequest, "", "wait", body)["error"], text, body)
	}
	o.want(http.StatusNotFound, "", "wait", `{"partition":"other"}`)
	o.want(http.StatusNotFound, "", "wait", `{"partition":"other","partitionId":"`+o.b.DB.PartitionID(t, o.queue, "p")+`"}`)
	o.b.PushEach(t, o.queue+"-other", "p", 1)
	o.want(http.StatusNotFound, "", "wait", `{"offset":0,"partitionId":"`+o.b.DB.PartitionID(t, o.queue+"-other", "p")+`"}`)
	require.Equal(t, "timeout", o.stateOf(`"partition":null,"partitionId":null,"offset":null`))
	require.Equal(t, "timeout", o.stateOf(`"partition":"p","offset":0.0`))
	require.Equal(t, "skipped", o.stateOf(`"partition":"p","offset":0,"partitionId":"00000000-0000-4000-8000-000000000000"`), "an earlier partition of that name")
	operator{t, o.b, o.queue + "-missing", "g"}.want(http.StatusNotFound, "", "wait", "")
	operator{t, o.b, o.queue, "__sqs__"}.want(http.StatusBadRequest, "", "wait", "")
}

func TestWaitsCountAsParkedPops(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, "QUEEN_MAX_PARKED_POPS=8")
	o := operator{t, b, "q", "g"}
	b.PushEach(t, o.queue, "p", 1)
	first, second := o.beginWait(b, wholeQueue), o.beginWait(b, wholeQueue)
	o.want(http.StatusTooManyRequests, "", "wait", "")
	o.do("", "seek", `{"toEnd":true}`)
	require.Equal(t, "skipped skipped", first()+" "+second())
}
