package e2e_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// The model knows nothing of cursors and ranges: it has a state for each message and group. It leaves the choice of
// messages to the broker and checks that the choice is allowed. A pop must get something whenever the model has a message
// for it, which shows that no message waits for another. Leases and delays last an hour, so only a step ends them.
func TestUnorderedMessagesFollowTheirModel(t *testing.T) {
	t.Parallel()
	for _, onExhausted := range []string{"dlq", "halt"} {
		t.Run(onExhausted, func(t *testing.T) {
			t.Parallel()
			if testing.Short() {
				b, q := shared(t)
				newJobModel(t, b, q, onExhausted).run(150)
				return
			}
			b := harness.StartSetup(t, harness.Setup{Brokers: 2}).Broker
			harness.StartMaintainer(t, b.DB, "RETENTION_INTERVAL=200")
			m := newJobModel(t, b, "q", onExhausted)
			m.kills = true
			m.run(longtest.Pick(400, 8000))
			m.requireNoRowsLeft()
		})
	}
}

type jobState string

const (
	jobReady     jobState = "ready"
	jobLeased    jobState = "leased"
	jobWaiting   jobState = "waiting"
	jobHalted    jobState = "halted"
	jobCompleted jobState = "completed"
	jobPassed    jobState = "passed" // without being completed

	jobRetryLimit    = 1
	jobMaxDeliveries = 2
)

// jobLog is the ordered or the unordered messages of a partition.
type jobLog struct {
	partition string
	ordered   bool
	payloads  []string // by offset
	start     int      // the first offset that is not purged
}

func (l *jobLog) share() string { return l.partition[:1] }

// job is a message as one group sees it.
type job struct {
	log               *jobLog
	offset            int
	state             jobState
	retries, expiries int
}

func (j *job) open() bool { return j.state != jobCompleted && j.state != jobPassed }

func (j *job) String() string {
	return fmt.Sprintf("%s ordered=%t @%d %s", j.log.partition, j.log.ordered, j.offset, j.state)
}

type jobGroup struct {
	operator
	started                     bool
	jobs                        map[*jobLog][]*job // by offset; nil for a replay to another group
	letters                     []*job
	maxRunning, shareMaxRunning int            // 0 for no limit
	allowance                   map[string]int // by share, under a rate that adds nothing during the test; nil without one
}

// jobBatch is what is left of the messages of one pop that share a partitionId.
type jobBatch struct {
	group    *jobGroup
	jobs     []*job
	messages []harness.Message
	alone    bool // its expiry counts towards maxDeliveries
}

type jobModel struct {
	t            *testing.T
	b            *harness.Broker
	rng          *rand.Rand
	queue        string
	options      string // JSON without the braces
	halts, kills bool
	retention    bool
	logs         []*jobLog
	groups       []*jobGroup
	leased       []*jobBatch
	ended        []harness.Message // deliveries whose lease no longer covers them
	pushed       int
	history      []string
}

func newJobModel(t *testing.T, b *harness.Broker, queue, onExhausted string) *jobModel {
	t.Helper()
	rng, _ := harness.Seeded(t)
	m := &jobModel{t: t, b: b, rng: rng, queue: queue, halts: onExhausted == "halt"}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("the last steps:\n" + strings.Join(m.history[max(len(m.history)-80, 0):], "\n"))
		}
	})
	m.options = fmt.Sprintf(`"retryLimit":%d,"retryDelay":0,"maxDeliveries":%d,"onExhausted":%q,"leaseTime":3600,"fairnessSeparator":"/","task":%q`,
		jobRetryLimit, jobMaxDeliveries, onExhausted, queue)
	b.Configure(t, queue, "{"+m.options+"}")
	for _, partition := range []string{"a/1", "a/2", "b/1"} {
		m.logs = append(m.logs, &jobLog{partition: partition, ordered: true}, &jobLog{partition: partition})
	}
	for _, name := range []string{"free", "limited", "late"} {
		m.groups = append(m.groups, &jobGroup{operator: operator{t, b, queue, name + "-" + queue}, jobs: map[*jobLog][]*job{}})
	}
	limited, late := m.groups[1], m.groups[2]
	limited.maxRunning, limited.shareMaxRunning = 5, 3
	limited.limit(`{"maxRunning":5,"shareMaxRunning":3}`)
	late.allowance = map[string]int{"a": 25, "b": 25}
	late.limit(`{"shareRatePerSecond":` + daily + `,"shareBurst":25}`)
	return m
}

func anyOf[T any](rng *rand.Rand, all ...T) T { return all[rng.IntN(len(all))] }

func (m *jobModel) notef(format string, args ...any) {
	m.history = append(m.history, time.Now().Format("05.000 ")+strings.ReplaceAll(fmt.Sprintf(format, args...), "-"+m.queue, ""))
}

func (m *jobModel) run(steps int) {
	for _, l := range m.logs {
		m.b.PushQueued(m.t, m.newItems(l)...)
	}
	m.start(m.groups[0])
	m.start(m.groups[1])
	for step := range steps {
		switch step {
		case steps / 4:
			m.start(m.groups[2])
		case steps / 2:
			m.retention = true
			m.b.Configure(m.t, m.queue, `{"retentionEnabled":true,"completedRetentionSeconds":1,`+m.options+"}")
		case steps * 3 / 4:
			m.removeLimits(m.groups[2])
		}
		g := anyOf(m.rng, m.groups...)
		if !g.started {
			g = m.groups[0]
		}
		m.step(g)
		m.check(g)
	}
	for _, g := range m.groups {
		m.finish(g)
	}
}

func (m *jobModel) start(g *jobGroup) {
	g.started = true
	m.pop(g, harness.PopPath(m.queue, g.query("batch=1")), "")
}

func (m *jobModel) removeLimits(g *jobGroup) {
	require.Equal(m.t, http.StatusOK, m.b.Delete(m.t, g.path("", "limits")).Status)
	g.maxRunning, g.shareMaxRunning, g.allowance = 0, 0, nil
}

func (m *jobModel) step(g *jobGroup) {
	l := anyOf(m.rng, m.logs...)
	switch n := m.rng.IntN(100); {
	case n < 10:
		m.b.PushQueued(m.t, m.newItems(l)...)
	case n < 36:
		m.popAny(g, l.partition)
	case n < 83 && len(m.leased) > 0:
		anyOf(m.rng, m.complete, m.complete, m.complete, m.signal, m.signal, m.signal, m.shorten, m.expire)(anyOf(m.rng, m.leased...))
	case n < 83:
		m.popAny(g, l.partition)
	case n < 87:
		m.repeatAck()
	case n < 90:
		m.resume(g, l.partition)
	case n < 93:
		m.skip(g)
	case n < 96:
		m.redrive(g)
	case n < 98:
		m.seek(g, l)
	case n < 99:
		m.purge(l.partition)
	case m.kills:
		m.notef("kill a broker")
		b := anyOf(m.rng, m.b.Each...)
		b.Kill()
		b.Restart(m.t)
		m.b.CloseIdle()
	}
}

// add appends a message for one group, or for all if only is nil.
func (m *jobModel) add(l *jobLog, payload string, only *jobGroup) {
	for _, g := range m.groups {
		var j *job
		if only == nil || only == g {
			j = &job{log: l, offset: len(l.payloads), state: jobReady}
		}
		g.jobs[l] = append(g.jobs[l], j)
	}
	l.payloads = append(l.payloads, payload)
}

// newItems adds messages to the model, which the caller must push.
func (m *jobModel) newItems(l *jobLog) (items []harness.Item) {
	n := 1 + m.rng.IntN(3)
	if !l.ordered {
		n += m.rng.IntN(8)
	}
	m.notef("push %d to %s ordered=%t @%d", n, l.partition, l.ordered, len(l.payloads))
	for range n {
		m.pushed++
		items = append(items, harness.Item{Queue: m.queue, Partition: l.partition, Payload: m.pushed, Ordered: &l.ordered})
		m.add(l, strconv.Itoa(m.pushed), nil)
	}
	return items
}

// find returns the jobs of a group that match, by log and offset.
func (m *jobModel) find(g *jobGroup, match func(*job) bool) (found []*job) {
	for _, l := range m.logs {
		for _, j := range g.jobs[l] {
			if j != nil && match(j) {
				found = append(found, j)
			}
		}
	}
	return found
}

// head returns the first open job of a log, or nil.
func (m *jobModel) head(g *jobGroup, l *jobLog) *job {
	if i := slices.IndexFunc(g.jobs[l], func(j *job) bool { return j != nil && j.open() }); i >= 0 {
		return g.jobs[l][i]
	}
	return nil
}

// hasRoom reports whether the limits of a group allow one more message of a share.
func (m *jobModel) hasRoom(g *jobGroup, share string) bool {
	if g.maxRunning == 0 {
		return g.allowance == nil || g.allowance[share] > 0
	}
	running := m.find(g, func(j *job) bool { return j.state == jobLeased })
	return len(running) < g.maxRunning && len(slices.DeleteFunc(running, func(j *job) bool { return j.log.share() != share })) < g.shareMaxRunning
}

// deliverable returns what a pop of a partition, or of the queue if that is empty, may begin with.
func (m *jobModel) deliverable(g *jobGroup, partition string) []*job {
	room := map[string]bool{"a": m.hasRoom(g, "a"), "b": m.hasRoom(g, "b")}
	return m.find(g, func(j *job) bool {
		return j.state == jobReady && (partition == "" || partition == j.log.partition) && room[j.log.share()] && (!j.log.ordered || j == m.head(g, j.log))
	})
}

func (m *jobModel) popAny(g *jobGroup, partition string) {
	query := fmt.Sprintf("batch=%d", anyOf(m.rng, 1, 1, 3, 6, 30)) + anyOf(m.rng, "", "", "", "&unorderedBatch=1", "&unorderedBatch=3")
	if m.rng.IntN(8) == 0 {
		query += "&autoAck=true"
	} else if g.allowance == nil && m.rng.IntN(5) == 0 { // such a worker gets allowance back
		query += "&concurrent=true"
	}
	query += fmt.Sprint("&partitions=", anyOf(m.rng, 1, 2, 5))
	switch m.rng.IntN(6) {
	case 0:
		m.pop(g, harness.PopPartitionPath(m.queue, partition, g.query(query)), partition)
	case 1:
		m.pop(g, "/api/v1/pop?task="+m.queue+"&"+g.query(query), "")
	case 2:
		m.pop(g, harness.PopPath(m.queue, g.query("autopilot=true")), "")
	default:
		m.pop(g, harness.PopPath(m.queue, g.query(query)), "")
	}
}

func (m *jobModel) pop(g *jobGroup, path, partition string) {
	due := m.deliverable(g, partition)
	if len(due) > 0 {
		path += "&wait=true&timeout=20000"
	}
	m.notef("pop %s", path)
	got, err := m.b.TryPop(m.t.Context(), path)
	require.NoError(m.t, err)
	require.False(m.t, len(due) > 0 && len(got.Messages) == 0, "%s got none of %v", g.group, due)
	batches := map[string]*jobBatch{}
	for _, message := range got.Messages {
		l := m.logs[slices.IndexFunc(m.logs, func(l *jobLog) bool { return l.partition == message.Partition && l.ordered == (message.Ordered == nil) })]
		j := g.jobs[l][message.Offset]
		m.notef("  got %v in %s", j, message.PartitionID[24:])
		require.NotNil(m.t, j, "a replay for another group")
		require.Equal(m.t, l.payloads[j.offset], string(message.Data))
		require.Equal(m.t, jobReady, j.state, j)
		require.True(m.t, m.hasRoom(g, l.share()), "%v exceeds a limit", j)
		require.Equal(m.t, 1+j.retries+j.expiries, max(message.Attempt, 1), "the attempt of %v", j)
		b := batches[message.PartitionID]
		if b == nil {
			b = &jobBatch{group: g, alone: len(got.Messages) == 1 && !strings.Contains(path, "concurrent")}
			batches[message.PartitionID], m.leased = b, append(m.leased, b)
		}
		b.jobs, b.messages, j.state = append(b.jobs, j), append(b.messages, message), jobLeased
		if l.ordered {
			require.Equal(m.t, b.jobs, m.find(g, func(k *job) bool { return k.log == l && k.open() && k.offset <= j.offset }), "out of order")
		}
		if g.allowance != nil {
			g.allowance[l.share()]--
		}
	}
	if strings.Contains(path, "autoAck") {
		for _, b := range batches {
			m.take(b, 0, len(b.jobs), jobCompleted)
		}
	}
}

// take removes the messages from from to before to from a lease, and gives them a state.
func (m *jobModel) take(b *jobBatch, from, to int, state jobState) {
	for i, j := range b.jobs[from:to] {
		j.state = state
		if b.messages[from+i].LeaseID != "" {
			m.ended = append(m.ended, b.messages[from+i])
		}
	}
	b.jobs, b.messages = slices.Delete(b.jobs, from, to), slices.Delete(b.messages, from, to)
	m.leased = slices.DeleteFunc(m.leased, func(b *jobBatch) bool { return len(b.jobs) == 0 })
}

// endLeases ends the leases of a group in a log.
func (m *jobModel) endLeases(g *jobGroup, l *jobLog) {
	for _, b := range slices.Clone(m.leased) {
		if b.group == g && b.jobs[0].log == l {
			m.take(b, 0, len(b.jobs), jobReady)
		}
	}
}

const ackInSQL = `SELECT queen.ack(partition_id => $1, consumer_group => $2, lease_id => $3, "offset" => $4)`

// transact commits acks, with pushes of its own.
func (m *jobModel) transact(g *jobGroup, acks []harness.Ack) {
	operations := []any{harness.PushOp(m.newItems(anyOf(m.rng, m.logs...))...)}
	for _, a := range acks {
		a.ConsumerGroup = g.group
		operations = append(operations, harness.AckOp(a))
	}
	m.b.Commit(m.t, harness.Transaction{Operations: operations})
}

func (m *jobModel) complete(b *jobBatch) {
	n, how := anyOf(m.rng, len(b.jobs), 1+m.rng.IntN(len(b.jobs))), anyOf(m.rng, "each", "each", "each", "last", "last", "sql", "sql", "transaction")
	m.notef("%s completes %v by %s", b.group.group, b.jobs[:n], how)
	last, acks := b.messages[n-1], harness.Popped{Messages: b.messages[:n]}.Acks("completed")
	switch how {
	case "each":
		m.b.AckOK(m.t, b.group.group, acks...)
	case "last":
		m.b.AckOK(m.t, b.group.group, acks[n-1])
	case "sql":
		m.b.DB.Exec(m.t, ackInSQL, last.PartitionID, b.group.group, last.LeaseID, last.Offset)
		m.announce(b.group)
	default:
		m.transact(b.group, acks)
	}
	m.take(b, 0, n, jobCompleted)
}

// announce makes the brokers read the cursors of a group again, which they would do only after seconds, or at the planned end of a lease.
func (m *jobModel) announce(g *jobGroup) { g.do("none", "pause", ``) }

// signal completes some messages of a lease, and ends it with another status for the next.
func (m *jobModel) signal(b *jobBatch) {
	g, i := b.group, m.rng.IntN(len(b.jobs))
	j, status, delayMs := b.jobs[i], anyOf(m.rng, "failed", "failed", "failed", "retry", "dlq", "unprocessable"), 0
	inTransaction := m.rng.IntN(8) == 0
	if (status == "failed" || status == "retry") && !inTransaction {
		delayMs = anyOf(m.rng, 0, 3_600_000)
	}
	m.notef("%s completes %v, and sends %s with delay %d for %v, transaction=%t", g.group, b.jobs[:i], status, delayMs, j, inTransaction)
	acks := append(harness.Popped{Messages: b.messages[:i]}.Acks("completed"), b.messages[i].Ack(status))
	if inTransaction {
		m.transact(g, acks)
	} else {
		acks[i].DelayMs = delayMs
		m.b.AckOK(m.t, g.group, acks...)
	}
	m.take(b, 0, i, jobCompleted)
	m.take(b, 0, len(b.jobs), jobReady)
	switch {
	case status == "dlq":
		m.deadLetter(g, j)
	case status == "unprocessable" || status == "failed" && j.retries == jobRetryLimit:
		m.exhaust(g, j)
	default:
		if status == "failed" {
			j.retries++
		}
		if delayMs > 0 {
			j.state = jobWaiting
		}
	}
}

func (m *jobModel) deadLetter(g *jobGroup, j *job) {
	j.state, g.letters = jobPassed, append(g.letters, j)
}

func (m *jobModel) exhaust(g *jobGroup, j *job) {
	if m.halts {
		j.state = jobHalted
	} else {
		m.deadLetter(g, j)
	}
}

func (m *jobModel) shorten(b *jobBatch) {
	if b.jobs[0].log.ordered {
		return
	}
	i := m.rng.IntN(len(b.jobs))
	m.notef("%s hands back %v", b.group.group, b.jobs[i+1:])
	require.Equal(m.t, "shortened", b.group.shorten(b.messages[i]))
	m.take(b, i+1, len(b.jobs), jobReady)
}

// expireLease makes a lease and the reviews that were planned for its end a thing of the past.
func expireLease(t *testing.T, db *harness.Database, m harness.Message) {
	t.Helper()
	for _, id := range harness.Value[[]string](t, db, `SELECT array_agg(partition_id::TEXT) FROM queen.log_consumers WHERE worker_id = $1`, m.LeaseID) {
		db.Exec(t, `UPDATE queen.log_consumers SET lease_expires_at = now() - INTERVAL '1 second' WHERE partition_id = $1 AND worker_id = $2`, id, m.LeaseID)
		db.Exec(t, `UPDATE queen.log_consumers SET review_at = now() WHERE partition_id = queen.log_pid_v1($1) AND consumer_group = $2 AND review_at IS NOT NULL`,
			id, m.ConsumerGroup)
	}
}

// expire is the death of a worker.
func (m *jobModel) expire(b *jobBatch) {
	g, j, lease := b.group, b.jobs[0], b.messages[0]
	last := b.alone && j.expiries+1 == jobMaxDeliveries
	if last && (g.maxRunning > 0 || g.allowance != nil) {
		return // a claim gives the message up, and the limits may allow none
	}
	expireLease(m.t, m.b.DB, lease)
	m.announce(g)
	if b.alone {
		j.expiries++
	}
	for _, other := range slices.Clone(m.leased) {
		if other.messages[0].LeaseID == lease.LeaseID {
			m.notef("%s loses the lease of %v, alone=%t", g.group, other.jobs, b.alone)
			m.take(other, 0, len(other.jobs), jobReady)
		}
	}
	if last {
		m.exhaust(g, j)
		harness.Eventually(m.t, time.Minute, fmt.Sprint(j, " is given up"), func() bool {
			m.pop(g, harness.PopPartitionPath(m.queue, j.log.partition, g.query("batch=30&partitions=5")), j.log.partition)
			return m.waitState(g, j) != "timeout"
		})
	}
}

// repeatAck sends an ack for a delivery that has ended. The checks that follow show that it has changed nothing.
func (m *jobModel) repeatAck() {
	if len(m.ended) == 0 {
		return
	}
	old := anyOf(m.rng, m.ended[max(len(m.ended)-anyOf(m.rng, 5, 100), 0):]...)
	m.notef("%s repeats the ack of %s @%d in %s", old.ConsumerGroup, old.Partition, old.Offset, old.PartitionID[24:])
	result := m.b.Ack(m.t, old.ConsumerGroup, old.Ack("completed"))[0]
	if slices.ContainsFunc(m.leased, func(b *jobBatch) bool {
		return b.messages[0].LeaseID == old.LeaseID && b.messages[0].PartitionID == old.PartitionID
	}) {
		require.Equal(m.t, result.Noop, result.Success, "%+v", result)
	} else {
		require.Equal(m.t, "lease_lost", result.Code, "%+v", result)
	}
	_, err := m.b.DB.Pool.Exec(m.t.Context(), ackInSQL, old.PartitionID, old.ConsumerGroup, old.LeaseID, old.Offset)
	require.ErrorContains(m.t, err, "SQLSTATE QA00")
}

// resume ends the halts and delays of a partition, or of the queue if that is empty.
func (m *jobModel) resume(g *jobGroup, partition string) {
	m.notef("%s resumes %q", g.group, partition)
	if partition == "" {
		g.do("", "resume", `{"waiting":true}`)
	} else {
		g.do(partition, "resume", ``)
	}
	for _, j := range m.find(g, func(j *job) bool { return partition == "" || j.log.partition == partition }) {
		if j.state == jobHalted {
			j.retries, j.expiries = 0, 0
		}
		if j.state == jobHalted || j.state == jobWaiting {
			j.state = jobReady
		}
	}
}

func (m *jobModel) skip(g *jobGroup) {
	if held := m.find(g, func(j *job) bool { return j.state == jobHalted || j.state == jobWaiting }); len(held) > 0 {
		j := anyOf(m.rng, held...)
		m.notef("%s skips %v", g.group, j)
		g.do(j.log.partition, "skip", fmt.Sprintf(`{"offset":%d,"ordered":%t}`, j.offset, j.log.ordered))
		m.deadLetter(g, j)
	}
}

func (m *jobModel) redrive(g *jobGroup) {
	m.notef("%s redrives %v", g.group, g.letters)
	res := m.b.Post(m.t, "/api/v1/dlq/redrive", mustJSON(m.t, object{"queue": m.queue, "consumerGroup": g.group}))
	require.Subset(m.t, res.Object(m.t), object{"replayed": float64(len(g.letters))}, res)
	slices.SortFunc(g.letters, func(a, b *job) int { return a.offset - b.offset })
	for _, j := range g.letters {
		m.add(j.log, j.log.payloads[j.offset], g)
	}
	g.letters = nil
}

func (m *jobModel) seek(g *jobGroup, l *jobLog) {
	to := len(l.payloads)
	if !m.retention { // which deletes at times that the model does not know
		m.redrive(g) // so that no message has two dead letters
		to = max(len(l.payloads)-m.rng.IntN(15), l.start)
	}
	m.notef("%s seeks %s ordered=%t to %d", g.group, l.partition, l.ordered, to)
	g.do(l.partition, "seek", fmt.Sprintf(`{"offset":%d,"ordered":%t}`, to, l.ordered))
	m.moveTo(g, l, to)
}

func (m *jobModel) moveTo(g *jobGroup, l *jobLog, offset int) {
	m.endLeases(g, l)
	for _, j := range m.find(g, func(j *job) bool { return j.log == l }) {
		if j.offset >= offset {
			j.state, j.retries, j.expiries = jobReady, 0, 0
		} else if j.open() {
			j.state = jobPassed
		}
	}
}

func (m *jobModel) purge(partition string) {
	m.notef("purge %s", partition)
	require.Equal(m.t, http.StatusOK, m.b.Post(m.t, "/api/v1/resources/queues/"+m.queue+"/purge", mustJSON(m.t, object{"partition": partition})).Status)
	for _, l := range m.logs {
		if l.partition == partition {
			l.start = len(l.payloads)
			for _, g := range m.groups {
				m.moveTo(g, l, l.start)
			}
		}
	}
}

func (m *jobModel) waitState(g *jobGroup, j *job) any {
	return g.do("", "wait", fmt.Sprintf(`{"partition":%q,"ordered":%t,"offset":%d,"timeout":0}`, j.log.partition, j.log.ordered, j.offset))["state"]
}

// check compares the backlog of a group with the model, and what a wait and a listing say about a message.
func (m *jobModel) check(g *jobGroup) {
	open := m.find(g, (*job).open)
	require.Equal(m.t, object{"pending": float64(len(open))}, g.depth("pending"), "%s has %v", g.group, open)

	all := m.find(g, func(j *job) bool { return j.offset >= max(j.log.start, len(j.log.payloads)-30) })
	if len(all) == 0 {
		return
	}
	j := anyOf(m.rng, all...)
	want := []any{"timeout"}
	switch {
	case j.state == jobPassed:
		want = []any{"skipped"}
	case j.state == jobCompleted && slices.ContainsFunc(g.jobs[j.log], func(k *job) bool { return k == nil || k.state == jobPassed }):
		want = []any{"completed", "skipped"} // a cursor merges what it has skipped
	case j.state == jobCompleted:
		want = []any{"completed"}
	case j.state == jobHalted || j.log.ordered && m.head(g, j.log).state == jobHalted:
		want = []any{"halted"}
	}
	require.Contains(m.t, want, m.waitState(g, j), "%s waits for %v", g.group, j)
	if j.open() && !j.log.ordered { // any lease makes all open messages of an ordered log count as processing
		m.checkStatus(j)
	}
}

// checkStatus compares the status of a message that some group has open. That of its other groups counts too.
func (m *jobModel) checkStatus(open *job) {
	want := "pending"
	for _, g := range m.groups {
		j := g.jobs[open.log][open.offset]
		if slices.Contains(g.letters, j) {
			want = "dead_letter"
			break
		} else if j != nil && j.state == jobLeased {
			want = "processing"
		}
	}
	listed := getObject(m.t, m.b, fmt.Sprintf("/api/v1/partitions/messages?queue=%s&partition=%s&ordered=%t&start=%d&limit=1",
		m.queue, open.log.partition, open.log.ordered, open.offset))["messages"].([]any)
	require.Equal(m.t, want, listed[0].(object)["status"], open)
}

// finish completes all that a group has left.
func (m *jobModel) finish(g *jobGroup) {
	m.removeLimits(g)
	m.redrive(g)
	m.resume(g, "")
	for len(m.find(g, (*job).open)) > 0 {
		m.pop(g, harness.PopPath(m.queue, g.query("batch=100&partitions=10")), "")
		var acks []harness.Ack
		for _, b := range slices.Clone(m.leased) {
			if b.group == g {
				acks = append(acks, harness.Popped{Messages: b.messages}.Acks("completed")...)
				m.take(b, 0, len(b.jobs), jobCompleted)
			}
		}
		m.b.AckOK(m.t, g.group, acks...)
	}
	m.check(g)
	g.requireNothing()
}

// requireNoRowsLeft waits until the maintainer has left a cursor for each log and group, and a spare range for the unordered ones.
func (m *jobModel) requireNoRowsLeft() {
	count := func(table string) int { return harness.Value[int](m.t, m.b.DB, `SELECT count(*) FROM queen.`+table) }
	harness.Eventually(m.t, time.Minute, "the rows of ranges and the messages are deleted", func() bool {
		m.b.DB.Exec(m.t, `UPDATE queen.log_consumers AS c SET lease_acquired_at = lease_acquired_at - INTERVAL '1 hour', review_at = review_at - INTERVAL '1 hour'
			WHERE c.ctid = ANY (ARRAY(SELECT ctid FROM queen.log_consumers FOR UPDATE SKIP LOCKED))`)
		return count("log_consumers") <= len(m.groups)*len(m.logs)*3/2 && count("log_share_limits") == 0 && count("log_segments") == 0
	})
	require.Equal(m.t, len(m.logs), count("log_partitions"))
}
