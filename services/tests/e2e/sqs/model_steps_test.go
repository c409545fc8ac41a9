package sqs_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// Time passes for a stepModel in ticks, by back-dating rows. Every timeout and delay ends 900 seconds
// after a tick, so real time decides nothing.
const (
	tickSeconds = 1000
	oneTick     = 900
	twoTicks    = oneTick + tickSeconds
)

// openMessage is a message that a stepModel has sent and not deleted.
type openMessage struct {
	id, body, group string
	hiddenFor       int32 // seconds
	receives        int
	receipts        []types.Message // from its present queue, oldest first
}

// stepModel holds what a redrivePair must contain, and compares every response with that.
type stepModel struct {
	t      *testing.T
	db     *harness.Database
	random *rand.Rand
	fifo   bool
	queues redrivePair
	open   [2][]*openMessage // of each queue, in the order of their arrival
	sent   int
	steps  []string
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func newStepModel(t *testing.T, s *stack, random *rand.Rand, fifo bool) *stepModel {
	m := &stepModel{t: t, db: s.DB, random: random, fifo: fifo, queues: newRedrivePair(t, s.api, fifo)}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the last steps on %s:\n%s", m.queues[inSource].name, strings.Join(m.steps[max(0, len(m.steps)-40):], "\n"))
		}
	})
	return m
}

func (m *stepModel) note(format string, args ...any) {
	m.steps = append(m.steps, fmt.Sprintf(format, args...))
}

func (m *stepModel) step() {
	in := oneOf(m.random, inSource, inSource, inDeadLetters)
	received := slices.DeleteFunc(slices.Clone(m.open[in]), func(o *openMessage) bool { return len(o.receipts) == 0 })
	switch n := m.random.IntN(100); {
	case n < 15 && len(m.open[inSource]) < 25:
		m.send()
	case n < 25:
		m.tick()
	case n < 55 || len(received) == 0:
		m.receive(in, 1+m.random.IntN(10), oneOf[int32](m.random, oneTick, oneTick, twoTicks))
	case n < 75:
		m.change(in, oneOf(m.random, received...), oneOf[int32](m.random, 0, 0, oneTick, twoTicks))
	default:
		m.delete(in, oneOf(m.random, received...))
	}
	require.Equal(m.t, m.counts(in), m.queues[in].counts(m.t), m.queues[in].name)
}

func (m *stepModel) counts(in int) (c counts) {
	for _, o := range m.open[in] {
		switch {
		case o.hiddenFor <= 0:
			c.visible++
		case len(o.receipts) > 0:
			c.inFlight++
		default:
			c.delayed++
		}
	}
	return c
}

func (m *stepModel) send() {
	q := m.queues[inSource]
	in, batch := sqs.SendMessageBatchInput{QueueUrl: &q.url}, map[string]*openMessage{}
	for range 1 + m.random.IntN(6) {
		m.sent++
		o := &openMessage{body: "m" + strconv.Itoa(m.sent)}
		entry := types.SendMessageBatchRequestEntry{Id: &o.body, MessageBody: &o.body}
		if m.fifo {
			o.group = oneOf(m.random, "a", "a", "b", "c")
			entry.MessageGroupId, entry.MessageDeduplicationId = &o.group, &o.body
		} else if m.random.IntN(4) == 0 {
			o.hiddenFor, entry.DelaySeconds = oneTick, oneTick
		}
		m.note("send %s to group %q with delay %d", o.body, o.group, o.hiddenFor)
		in.Entries, m.open[inSource], batch[o.body] = append(in.Entries, entry), append(m.open[inSource], o), o
	}
	out, err := q.api.SendMessageBatch(m.t.Context(), &in)
	require.NoError(m.t, err)
	require.Len(m.t, out.Successful, len(batch))
	for _, sent := range out.Successful {
		batch[*sent.Id].id = *sent.MessageId
	}
}

// tick dates no row into the past, where brokers look only now and then.
func (m *stepModel) tick() {
	m.note("%d seconds pass", tickSeconds)
	for in, q := range m.queues {
		m.db.Exec(m.t, `UPDATE queen.sqs_messages SET visible_at = greatest(visible_at - make_interval(secs => $2), now())
			WHERE visible_at > now() AND partition_id IN `+partitionsOfQueue, q.name, tickSeconds)
		for _, o := range m.open[in] {
			o.hiddenFor -= tickSeconds
		}
	}
}

// receivable returns the visible messages, in a FIFO queue up to the first hidden one of each group.
func (m *stepModel) receivable(in int) (messages []*openMessage) {
	blocked := map[string]bool{}
	for _, o := range m.open[in] {
		if o.hiddenFor > 0 {
			blocked[o.group] = m.fifo
		} else if !blocked[o.group] {
			messages = append(messages, o)
		}
	}
	return messages
}

func (m *stepModel) remove(in int, o *openMessage) {
	m.open[in] = slices.DeleteFunc(m.open[in], func(other *openMessage) bool { return other == o })
}

// redrive moves the exhausted messages that a receive can reach, and reports whether there were any.
func (m *stepModel) redrive() (moved bool) {
	for _, o := range m.receivable(inSource) {
		if o.receives == modelMaxReceives {
			m.note("%s is exhausted", o.body)
			m.remove(inSource, o)
			m.open[inDeadLetters], o.receipts, moved = append(m.open[inDeadLetters], o), nil, true
		}
	}
	return moved
}

func (m *stepModel) receive(in, n int, seconds int32) {
	if in == inSource && m.redrive() {
		// The broker chooses what a receive takes, so the state is known again only when all have moved.
		harness.Eventually(m.t, timeout, "the exhausted messages move", func() bool {
			m.receiveOnce(in, n, seconds)
			return m.queues[inDeadLetters].counts(m.t) == m.counts(inDeadLetters)
		})
		return
	}
	want := min(n, len(m.receivable(in)))
	require.Equal(m.t, want, m.receiveOnce(in, n, seconds), "messages from %s", m.queues[in].name)
}

// receiveOnce requires that each received message is allowed, and returns their number.
func (m *stepModel) receiveOnce(in, n int, seconds int32) int {
	got := m.queues[in].receiveWith(m.t, sqs.ReceiveMessageInput{
		MaxNumberOfMessages: int32(n), VisibilityTimeout: seconds, MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"},
	})
	m.note("receive %d from queue %d for %d s: %v", n, in, seconds, bodiesOf(got))
	require.LessOrEqual(m.t, len(got), n)
	allowed := m.receivable(in)
	for _, message := range got {
		i := slices.IndexFunc(allowed, func(o *openMessage) bool { return o.body == *message.Body })
		require.NotEqual(m.t, -1, i, "%s is hidden, blocked or not in %s", *message.Body, m.queues[in].name)
		o := allowed[i]
		overtakes := slices.ContainsFunc(allowed[:i], func(earlier *openMessage) bool { return earlier.group == o.group })
		require.False(m.t, m.fifo && overtakes, "%s is out of order", o.body)
		allowed = slices.Delete(allowed, i, i+1)
		o.hiddenFor, o.receives, o.receipts = seconds, o.receives+1, append(o.receipts, message)
		require.Equal(m.t, o.id, *message.MessageId, o.body)
		require.Equal(m.t, o.group, message.Attributes["MessageGroupId"], o.body)
		require.Equal(m.t, strconv.Itoa(o.receives), message.Attributes["ApproximateReceiveCount"], o.body)
	}
	return len(got)
}

// receipt returns one of a message's receipts, and usually the latest.
func (m *stepModel) receipt(o *openMessage) (receipt types.Message, latest bool) {
	last := len(o.receipts) - 1
	i := oneOf(m.random, last, last, m.random.IntN(last+1))
	return o.receipts[i], i == last
}

func (m *stepModel) change(in int, o *openMessage, seconds int32) {
	receipt, latest := m.receipt(o)
	m.note("change %s in queue %d from %d s to %d s, latest handle %t", o.body, in, o.hiddenFor, seconds, latest)
	switch err := m.queues[in].tryChange(m.t, receipt, seconds); {
	case !latest:
		requireCode(m.t, "InvalidParameterValue", err)
	case m.fifo && o.hiddenFor <= 0:
		requireCode(m.t, "AWS.SimpleQueueService.MessageNotInflight", err)
	default:
		require.NoError(m.t, err)
		o.hiddenFor = seconds
	}
}

func (m *stepModel) delete(in int, o *openMessage) {
	receipt, latest := m.receipt(o)
	m.note("delete %s in queue %d, hidden for %d s, latest handle %t", o.body, in, o.hiddenFor, latest)
	if m.fifo && (!latest || o.hiddenFor <= 0) {
		requireCode(m.t, "InvalidParameterValue", m.queues[in].tryDelete(m.t, receipt))
		return
	}
	m.queues[in].delete(m.t, receipt, receipt) // a repeat succeeds
	m.remove(in, o)
	requireCode(m.t, "InvalidParameterValue", m.queues[in].tryChange(m.t, receipt, 0))
}

// drain requires that every open message can still be received and deleted.
func (m *stepModel) drain() {
	m.tick()
	m.tick()
	for in, q := range m.queues {
		for len(m.open[in]) > 0 {
			m.receive(in, 10, oneTick)
			for _, o := range slices.Clone(m.open[in]) {
				if o.hiddenFor > 0 {
					q.delete(m.t, o.receipts[len(o.receipts)-1])
					m.remove(in, o)
				}
			}
		}
		require.Zero(m.t, q.counts(m.t))
	}
}
