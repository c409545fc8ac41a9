package e2e_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestStreamGateEndsAtTheMessageThatItNames(t *testing.T) {
	t.Parallel()
	const rejected = -1
	type gate struct {
		id           string
		count, acked int
	}
	for name, c := range map[string]struct {
		batch string // one letter for each transaction id
		gates []gate
	}{
		"count too high":    {"abc", []gate{{"a", 2, 1}, {"b", 100, 1}}},
		"count too low":     {"abcd", []gate{{"b", 1, 2}, {"c", 0, 1}}},
		"unknown id":        {"abc", []gate{{"x", 2, 2}}},
		"id before":         {"abc", []gate{{"before", 1, 1}}},
		"id after":          {"abc", []gate{{"after", 1, 1}}},
		"repeated request":  {"abc", []gate{{"a", 2, 1}, {"a", 2, rejected}, {"b", 2, 1}, {"a", 2, rejected}, {"c", 2, 1}, {"c", 2, rejected}}},
		"nothing is left":   {"ab", []gate{{"x", 2, 2}, {"x", 2, rejected}}},
		"count selects":     {"abac", []gate{{"a", 3, 3}}},
		"first of several":  {"aba", []gate{{"a", 4, 1}, {"a", 4, rejected}, {"b", 4, 1}, {"a", 4, 1}}},
		"one after another": {"aaa", []gate{{"a", 1, 1}, {"a", 1, 1}}},
	} {
		// The sidecar has all ids of the batch, all but the first, or none.
		for _, purged := range []int{0, 3, 2 + len(c.batch)} {
			t.Run(fmt.Sprint(name, " ", purged), func(t *testing.T) {
				t.Parallel()
				s := newStream(t, harness.Shared(t), 1)
				s.b.Configure(t, s.source, `{"dedupWindowSeconds":0}`)
				push := func(id string) {
					s.b.PushQueued(t, harness.Item{Queue: s.source, Partition: s.partition, TransactionID: id, Payload: id})
				}
				push("before")
				s.commit(t, members{"ack": ackOf(s.pop(t, "2").Messages, 2)})
				for _, id := range c.batch {
					push(string(id))
				}
				lease := s.pop(t, "10").LeaseID
				push("after")
				purge(t, s.b, s.partitionID, purged)
				cursor, cycles := 1, 0
				for _, g := range c.gates {
					out := s.cycle(t, members{
						"push_items": s.emit(cycles), "release_lease": false,
						"ack": members{"leaseId": lease, "transactionId": g.id, "count": g.count},
					})
					if g.acked == rejected {
						require.Contains(t, out.Error, "already committed", g)
					} else {
						require.True(t, out.Success, out.Error)
						require.JSONEq(t, fmt.Sprintf(`{"success":true,"count":%d,"lease_released":false,"dlq":false}`, g.acked), string(out.Ack))
						cursor, cycles = cursor+g.acked, cycles+1
					}
					require.EqualValues(t, cursor, s.b.DB.Committed(t, s.source, s.partition, streamGroup), g)
				}
				require.Equal(t, numbers(0, cycles), s.b.PopPartition(t, s.sink, s.partition, "").Payloads())
			})
		}
	}
}

func TestStreamGateWithAnOffsetIsSafeToRepeatWhenIDsRepeat(t *testing.T) {
	t.Parallel()
	for name, purged := range map[string]int{"in the sidecar": 0, "only in the segments": 5} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, lease := leaseOfIDs(t, "abab")
			purge(t, s.b, s.partitionID, purged)
			for n, offset := range []any{2, "4"} {
				gate := members{
					"push_items": s.emit(n), "release_lease": false,
					"ack": members{"leaseId": lease, "transactionId": "b", "offset": offset, "count": 2},
				}
				s.commit(t, gate)
				require.Contains(t, s.cycle(t, gate).Error, "already committed")
				require.EqualValues(t, 2*n+2, s.b.DB.Committed(t, s.source, s.partition, streamGroup))
			}
			require.Equal(t, numbers(0, 2), s.b.PopPartition(t, s.sink, s.partition, "").Payloads())
		})
	}
}

func TestStreamCycleThatEndsTheLeaseAndNamesAnAcknowledgedMessage(t *testing.T) {
	t.Parallel()
	for ids, id := range map[string]string{"ab": "b", "aa": "a", "abcd": "b", "aaaa": "a", "wxyz": ""} {
		t.Run(ids, func(t *testing.T) {
			t.Parallel()
			s, lease := leaseOfIDs(t, ids)
			ack := members{"leaseId": lease, "transactionId": id, "offset": 2, "count": 2}
			s.commit(t, members{"ack": ack, "push_items": s.emit(0), "release_lease": false})
			require.Contains(t, s.cycle(t, members{"ack": ack, "push_items": s.emit(0)}).Error, "already committed")
			require.Contains(t, s.cycle(t, members{"ack": ack, "state_ops": []members{upsertOp("n", 1)}}).Error, "already committed")
			require.EqualValues(t, 2, s.b.DB.Committed(t, s.source, s.partition, streamGroup))

			require.Contains(t, string(s.commit(t, members{"ack": ack}).Ack), `"lease_released":true`)
			require.EqualValues(t, 2, s.b.DB.Committed(t, s.source, s.partition, streamGroup))
			require.Equal(t, numbers(0, 1), s.emitted(t))
		})
	}
}

func TestStreamCycleThatEqualsAnEarlierOneCommitsWithItsOffset(t *testing.T) {
	t.Parallel()
	s, lease := leaseOfIDs(t, "aaa")
	ack := members{"leaseId": lease, "transactionId": "a", "count": 1}
	gate := members{"ack": ack, "push_items": s.emit(0), "release_lease": false}
	s.commit(t, gate)
	require.Contains(t, s.cycle(t, gate).Error, "add the offset")
	ack["offset"] = 2
	s.commit(t, gate)
	require.Len(t, s.emitted(t), 2)
}

func TestStreamCycleIsSafeToRepeatWhateverItsAckNames(t *testing.T) {
	t.Parallel()
	for name, ack := range map[string]members{
		"only a count":      {},
		"an unknown id":     {"transactionId": "x"},
		"an id that recurs": {"transactionId": "a"},
	} {
		for work, of := range map[string]func(s *streamQuery, n int) members{
			"pushes": func(s *streamQuery, n int) members { return members{"push_items": s.emit(n)} },
			"state":  func(_ *streamQuery, n int) members { return members{"state_ops": []members{upsertOp("n", n)}} },
			"state that must be new": func(_ *streamQuery, n int) members {
				return members{"state_ops": []members{{"type": "upsert", "key": fmt.Sprint(n), "value": n, "expected_version": 0}}}
			},
		} {
			t.Run(name+" "+work, func(t *testing.T) {
				t.Parallel()
				s, lease := leaseOfIDs(t, "aaaa")
				gate := func(n int) members {
					cycle := of(s, n)
					cycle["release_lease"], cycle["ack"] = false, members{"leaseId": lease, "count": 1}
					maps.Copy(cycle["ack"].(members), ack)
					return cycle
				}
				for n := range 4 {
					s.commit(t, gate(n))
					for earlier := range n + 1 {
						require.Contains(t, s.cycle(t, gate(earlier)).Error, "already committed")
					}
					require.EqualValues(t, n+1, s.b.DB.Committed(t, s.source, s.partition, streamGroup))
				}
				if work == "pushes" {
					require.Equal(t, numbers(0, 4), s.emitted(t))
				}
			})
		}
	}
}

func TestStreamCycleIsRecognisedInAnotherEncoding(t *testing.T) {
	t.Parallel()
	for _, count := range []int{0, 1} {
		s, lease := leaseOfIDs(t, "abc")
		send := func(format string) string {
			own := fmt.Sprintf(format, lease, count, s.sink)
			return string(s.b.Post(t, cyclePath, strings.Replace(s.body(t, members{"consumer_group": streamGroup}), "{", "{"+own+",", 1)).Body)
		}
		const first = `"release_lease":false,"ack":{"leaseId":%q,"count":%d},"push_items":[{"queue":%q,"payload":["a",9007199254740992]}]`
		require.Contains(t, send(first), `{"success":true,"query_id"`)
		require.Contains(t, send(`"push_items": [{"payload": ["\u0061", 9007199254740992], "queue": %[3]q}],
			"ack": {"count": %[2]d, "leaseId": %[1]q}, "release_lease": false`), "already committed")
		require.Contains(t, send(strings.Replace(first, "992", "993", 1)), `{"success":true,"query_id"`)
		require.Len(t, s.emitted(t), 2)
	}
}

// leaseOfIDs leases one message for each letter, from offset 1.
func leaseOfIDs(t *testing.T, ids string) (s *streamQuery, lease string) {
	t.Helper()
	s = newStream(t, harness.Shared(t), 1)
	s.b.Configure(t, s.source, `{"dedupWindowSeconds":0}`)
	s.commit(t, members{"ack": ackOf(s.pop(t, "1").Messages, 1)})
	for _, id := range ids {
		s.b.PushQueued(t, harness.Item{Queue: s.source, Partition: s.partition, TransactionID: string(id), Payload: 1})
	}
	return s, s.pop(t, "100").LeaseID
}

func TestStreamCycleIsComparedWithTheLatest64(t *testing.T) {
	t.Parallel()
	s := newStream(t, harness.Shared(t), 70)
	lease := s.pop(t, "70").LeaseID
	gate := func(n int) members {
		return members{"state_ops": []members{upsertOp("n", n)}, "release_lease": false, "ack": members{"leaseId": lease, "count": 1}}
	}
	for n := range 65 {
		s.commit(t, gate(n))
	}
	require.Contains(t, s.cycle(t, gate(1)).Error, "already committed")
	s.commit(t, gate(0))
}

func TestStreamGateChecksItsOffset(t *testing.T) {
	t.Parallel()
	s, lease := leaseOfIDs(t, "abc")
	gate := func(ack members) string {
		ack["leaseId"] = lease
		return s.cycle(t, members{"push_items": s.emit(0), "release_lease": false, "ack": ack}).Error
	}
	require.Equal(t, "invalid offset: 4 is not in the leased batch", gate(members{"transactionId": "a", "offset": 4}))
	require.Equal(t, "invalid offset: the message at 2 has another transactionId", gate(members{"transactionId": "a", "offset": 2}))
	require.Contains(t, gate(members{"transactionId": "a", "offset": 0}), "invalid offset")
	require.Empty(t, gate(members{"offset": 2}))
	require.Contains(t, gate(members{"offset": 2}), "already committed")
	require.EqualValues(t, 2, s.b.DB.Committed(t, s.source, s.partition, streamGroup))
	require.Equal(t, numbers(0, 1), s.emitted(t))
}

func TestStreamConflictLeavesItsAckUnapplied(t *testing.T) {
	t.Parallel()
	s, lease := leaseOfIDs(t, "a")
	ack := members{"leaseId": lease, "transactionId": "a", "count": 1}
	out := s.cycle(t, members{"ack": ack, "state_ops": []members{{"type": "delete", "key": "n", "expected_version": 7}}})
	require.Contains(t, out.Error, "state version mismatch")
	require.EqualValues(t, 0, s.b.DB.Committed(t, s.source, s.partition, streamGroup))
	s.commit(t, members{"ack": ack})
}

func TestStreamCycleThatEndsItsLeaseIsRejectedForAnAcknowledgedMessage(t *testing.T) {
	t.Parallel()
	s := newStream(t, harness.Shared(t), 3)
	p := s.pop(t, "3")
	cycle := func(message, output int, release bool) (success bool, text string) {
		out := s.cycle(t, members{
			"push_items": s.emit(output), "release_lease": release,
			"ack": members{"leaseId": p.LeaseID, "transactionId": p.Messages[message].TransactionID, "count": 1},
		})
		return out.Success, out.Error
	}
	success, text := cycle(0, 0, false)
	require.True(t, success, text)
	_, text = cycle(0, 100, true)
	require.Contains(t, text, "already committed")
	success, text = cycle(2, 1, true)
	require.True(t, success, text)
	require.Equal(t, numbers(0, 2), s.b.PopPartition(t, s.sink, s.partition, "").Payloads())
}
