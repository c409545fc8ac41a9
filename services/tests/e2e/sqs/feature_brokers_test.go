package sqs_test

import (
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// Without a mesh, brokers get no hints and must find every change in the database.
func TestChangesOnOneBrokerReachAnother(t *testing.T) {
	t.Parallel()
	for name, noMesh := range map[string]bool{"mesh": false, "no mesh": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, options{Setup: harness.Setup{Brokers: 2, NoMesh: noMesh}})
			t.Run("waiting receives", s.waitsEndAcrossBrokers)
			t.Run("attributes", s.attributesApplyAcrossBrokers)
			t.Run("deletion and creation", s.recreationAppliesAcrossBrokers)
			if !noMesh {
				t.Run("hints", s.hintsAreFasterThanPolls)
			}
		})
	}
}

func (s *stack) waitsEndAcrossBrokers(t *testing.T) {
	dead := s.on(t, 0).fifo(t, nil)
	here := dead.api.fifo(t, redriveTo(dead, 3))
	there := here.via(s.on(t, 1))
	var got []types.Message
	expect := func(q queue, body string, cause func()) {
		t.Helper()
		got = q.waitFor(t, cause)
		require.Equal(t, []string{body}, bodiesOf(got))
	}
	expect(here, "first", func() { there.sendGroup(t, "g", "first") })
	there.sendGroup(t, "g", "second")
	expect(here, "second", func() { there.delete(t, got...) })
	expect(here, "second", func() { there.release(t, got...) })
	expect(here, "second", func() { require.NoError(t, there.tryChange(t, got[0], 1)) })
	there.release(t, got...)
	expect(dead, "second", func() { require.Empty(t, there.receive(t, 1)) })
}

func (s *stack) attributesApplyAcrossBrokers(t *testing.T) {
	here, dead := s.on(t, 0).standard(t, nil), s.api.standard(t, nil)
	large := strings.Repeat("x", 2000)
	here.send(t, large)
	held := here.await(t, 1)[0]
	change := merged(redriveTo(dead, 1), attrs{"MaximumMessageSize": "1024", "DelaySeconds": "900"})
	here.via(s.on(t, 1)).set(t, change)
	harness.Eventually(t, timeout, "the other broker applies the size", func() bool { return here.sendError(t, large) != nil })
	requireCode(t, "InvalidParameterValue", here.sendError(t, large))
	require.Equal(t, "900", here.attributes(t)["DelaySeconds"])
	before := here.counts(t)
	here.send(t, "delayed")
	require.Equal(t, before.delayed+1, here.counts(t).delayed)
	here.release(t, held)
	here.receiveAll(t)
	require.Equal(t, held.MessageId, dead.await(t, 1)[0].MessageId)
}

func (s *stack) recreationAppliesAcrossBrokers(t *testing.T) {
	here := s.on(t, 0).standard(t, nil)
	there := here.via(s.on(t, 1))
	here.send(t, "old")
	there.deleteQueue(t)
	here.requireGone(t)
	require.False(t, s.DB.HasQueue(t, here.name), "a send creates no queue")

	// The second time, this broker has not seen the queue missing.
	for range 2 {
		there.api.create(t, here.name, nil)
		here.send(t, "new")
		require.Equal(t, []string{"new"}, bodiesOf(here.receive(t, 10)))
		there.deleteQueue(t)
	}
}

func (s *stack) hintsAreFasterThanPolls(t *testing.T) {
	longtest.Skip(t)
	here := s.on(t, 0).standard(t, nil)
	there, streak := here.via(s.on(t, 1)), 0
	harness.Eventually(t, timeout, "ten waits in a row end within 100 ms of the send", func() bool {
		var sent time.Time
		here.waitFor(t, func() {
			// If a poll ended the last wait, the next one has now just passed, and the one after it is 200 ms away.
			time.Sleep(100 * time.Millisecond)
			there.send(t, "m")
			sent = time.Now()
		})
		if streak++; time.Since(sent) > 100*time.Millisecond {
			streak = 0
		}
		return streak == 10
	})
}
