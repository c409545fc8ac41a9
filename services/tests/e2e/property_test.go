package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	// quickSequences is how many sequences the quick form tries. The long form tries as many as
	// -rapid.checks says. A failure prints the shortest sequence and the -rapid.seed that repeats it.
	quickSequences = 2

	// modelTimeout is how long a broker may take to find a partition whose lease the
	// test ended in the database, or which another broker wrote to.
	modelTimeout = 20 * time.Second
)

// TestLogBehavesLikeTheModel sends random sequences of the calls of producers, consumers and
// operators over HTTP, and compares every response, every cursor and every backlog with the model.
func TestLogBehavesLikeTheModel(t *testing.T) {
	t.Parallel()
	checkModel(t, harness.Start(t), false)
}

// The same check runs while the broker is killed and restarted.
func TestLogBehavesLikeTheModelAcrossKills(t *testing.T) {
	t.Parallel()
	checkModel(t, harness.StartOne(t), true)
}

// A restarted broker misses hints until it has joined the mesh again, so rescans must come well
// within modelTimeout.
func TestLogBehavesLikeTheModelAcrossThreeBrokers(t *testing.T) {
	t.Parallel()
	checkModel(t, harness.StartSetup(t, harness.Setup{Brokers: 3, Env: []string{"QUEEN_HOTLIST_RESEED_MS=2000"}}).Broker, true)
}

// checkModel runs the sequences. With kills, each one kills and restarts a broker halfway, and in
// the long form also at random.
func checkModel(t *testing.T, b *harness.Broker, kills bool) {
	t.Helper()
	harness.StartSweeper(t, b.DB)
	prefix, seen := queueName(t), map[string]int{}
	limit, run, passed := longtest.Pick(quickSequences, -1), 0, 0
	var logged sync.Once
	rapid.Check(t, func(rt *rapid.T) {
		if run == limit && passed == run { // after a failure, rapid needs further runs to shrink it
			return
		}
		run++
		ctx, endWaits := context.WithCancel(t.Context())
		s := &machine{
			rt: modelT{rt, t, &logged}, b: b, m: newModel(seen), queue: fmt.Sprintf("%s-%d", prefix, run), ctx: ctx, unannounced: map[reader]bool{},
		}
		// Few groups let the steps of a sequence meet on the same cursors.
		s.m.groups = rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"g1", "g2", "g3", harness.QueueMode}), 1, 3, rapid.ID).Draw(rt, "groups")
		defer b.DeleteQueue(t, s.queue) // the totals of the next sequence must be its own
		defer s.waits.Wait()
		defer endWaits()
		s.configure()
		s.push()
		actions := s.actions(kills && limit < 0)
		rt.Repeat(actions)
		if kills {
			s.kill()
		}
		rt.Repeat(actions)
		s.compareAged()
		passed++
	})
	t.Logf("%d sequences; rules applied: %v", run, seen)
}

// modelT also logs the first failure, because rapid shows none that it cannot repeat.
type modelT struct {
	*rapid.T
	test   *testing.T
	logged *sync.Once
}

func (t modelT) Errorf(format string, args ...any) {
	t.logged.Do(func() { t.test.Logf("first failure: "+format, args...) })
	t.T.Errorf(format, args...)
}

// machine applies random steps to both the broker and the model.
type machine struct {
	rt    modelT
	b     *harness.Broker
	m     *model
	queue string
	ctx   context.Context
	next  int // number of the next transaction id
	held  []lease
	// unannounced has the partitions whose hold the test ended in the database, with "" for all
	// of a group. A broker may go on leaving them out of pops of the whole queue.
	unannounced map[reader]bool
	compared    time.Time // when the latest comparison of backlogs began
	waits       sync.WaitGroup
	reported    sync.Map // the positions that waits have reported as completed
}

// actions returns the steps by name. A step that is listed twice is chosen twice as often.
func (s *machine) actions(kills bool) map[string]func(*rapid.T) {
	steps := map[string]func(){
		"": s.compare, "push": s.push, "push more": s.push, "pop": s.pop, "pop more": s.pop,
		"ack": s.ack, "ack more": s.ack, "ack each": s.ackEach, "ack without group": s.ackWithoutGroup, "finish": s.finish, "transact": s.transact,
		"keep failing": s.keepFailing, "keep crashing": s.keepCrashing, "expire": s.expire, "elapse": s.elapse,
		"configure": s.configure, "pause": s.pause, "resume": s.resume, "resume more": s.resume, "skip": s.skip, "stuck": s.stuck,
		"consume": s.consume, "seek": s.seek, "purge": s.purge, "backlog": s.compareBacklog,
		"replay": s.replay, "replay more": s.replay, "push delayed": s.pushDelayed, "become due": s.becomeDue,
		"limit": s.limit, "ask about": s.askAbout, "begin wait": s.beginWait,
	}
	if kills {
		steps["kill"] = s.kill
	}
	actions := map[string]func(*rapid.T){}
	for name, step := range steps {
		actions[name] = func(rt *rapid.T) {
			s.rt.T = rt
			step()
		}
	}
	return actions
}

// lease is a batch that was delivered at some point. It may have ended since.
type lease struct {
	reader
	id, partitionID string
	ids             []string
}

func (s *machine) pick(name string, from ...string) string {
	return rapid.SampledFrom(from).Draw(s.rt.T, name)
}

func (s *machine) number(name string, low, high int) int {
	return rapid.IntRange(low, high).Draw(s.rt.T, name)
}

// chance is true about once in n times. It shrinks to false.
func (s *machine) chance(name string, n int) bool { return s.number(name, 1, n) == n }

func (s *machine) partition() string { return s.pick("part", "p0", "p1", "p2") }

func (s *machine) group() string { return s.pick("group", s.m.groups...) }

// post sends a request, requires its status, and decodes the response into out unless that is nil.
func (s *machine) post(path string, body any, status int, out any) {
	text, err := json.Marshal(body)
	require.NoError(s.rt, err)
	a, err := s.b.Call(s.ctx, http.MethodPost, path, text)
	require.NoError(s.rt, err)
	require.Equal(s.rt, status, a.Status, "%s %s: %s", path, text, a)
	if out != nil {
		require.NoError(s.rt, json.Unmarshal(a.Body, out))
	}
}

// exec runs a statement whose first parameter is the name of the queue.
func (s *machine) exec(sql string, args ...any) {
	_, err := s.b.DB.Pool.Exec(s.ctx, sql, append([]any{s.queue}, args...)...)
	require.NoError(s.rt, err)
}

// ids returns n ids. Most are new, and about one in ten repeats an earlier one.
func (s *machine) ids(partition string, n int) []string {
	out := make([]string, n)
	for i := range out {
		known := append(slices.Clone(s.m.partitions[partition]), out[:i]...)
		if len(known) > 0 && s.number("repeat", 0, 9) == 0 {
			out[i] = rapid.SampledFrom(known).Draw(s.rt.T, "repeated")
			continue
		}
		out[i] = fmt.Sprintf("t%d", s.next)
		s.next++
	}
	return out
}

func (s *machine) push() { s.pushTo(s.partition()) }

func (s *machine) pushTo(partition string) {
	ids := s.ids(partition, s.number("count", 1, 6))
	items := make([]harness.Item, len(ids))
	for i, id := range ids {
		items[i] = harness.Item{Queue: s.queue, Partition: partition, TransactionID: id, Payload: id}
	}
	results, err := s.b.TryPush(s.ctx, items...)
	require.NoError(s.rt, err)
	for i, fresh := range s.m.push(partition, ids) {
		require.Equal(s.rt, map[bool]string{true: "queued", false: "duplicate"}[fresh], results[i].Status, "%s in %s", ids[i], partition)
	}
}

func (s *machine) configure() {
	o := modelOptions{
		retryLimit: s.number("retryLimit", 0, 3), deadOn: !s.chance("drops", 4), halts: s.chance("halts", 2),
		delayOn: s.chance("delayOn", 2), backoff: []float64{1, 1.5, 2}[s.number("backoff", 0, 2)], maxDeliveries: s.m.maxDeliveries,
	}
	// The limit is fixed for a sequence. No rule says how a new one treats the leases that expired earlier.
	if len(s.m.partitions) == 0 {
		o.maxDeliveries = s.number("maxDeliveries", 0, 3)
	}
	s.m.modelOptions = o
	s.post("/api/v1/configure", members{"queue": s.queue, "options": members{
		"retryLimit": o.retryLimit, "deadLetterQueue": o.deadOn, "dlqAfterMaxRetries": false, "maxDeliveries": o.maxDeliveries,
		"retryDelay": modelDelay.Milliseconds(), "retryDelayActive": o.delayOn, "retryBackoff": o.backoff,
		"retryMaxDelay": modelMaxDelay.Milliseconds(), "onExhausted": map[bool]string{false: "dlq", true: "halt"}[o.halts],
	}}, http.StatusOK, nil)
}

// kill replaces a broker by one that has lost all its caches. The model does not change.
func (s *machine) kill() {
	s.m.seen["kill"]++
	broker := s.b.Each[s.number("broker", 0, len(s.b.Each)-1)]
	broker.Kill()
	require.NoError(s.rt, broker.TryRestart(s.ctx))
	s.b.CloseIdle()
}
