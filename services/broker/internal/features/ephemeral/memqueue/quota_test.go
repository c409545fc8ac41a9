package memqueue

import (
	"strconv"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/wire"
)

// limited is a tenant with a quota.
type limited struct {
	*Store
	tenant uuid.UUID
	quota  int64
}

func (l *limited) push(queue, partition, payload string) error {
	return l.Push(Key{l.tenant, queue}, partition, [][]byte{[]byte(payload)}, Allowance{Bytes: &l.quota})
}

func (l *limited) pop(req Pop) ([]Message, error) {
	req.Batch = max(req.Batch, 1)
	batch, _, err := l.TryPop(Key{l.tenant, req.Queue}, req, Allowance{Bytes: &l.quota})
	return batch, err
}

func (l *limited) touch(req Pop) error {
	_, err := l.pop(req)
	return err
}

func requireCode(t *testing.T, err error, code string) {
	t.Helper()
	var rejection *wire.EphemeralError
	require.ErrorAs(t, err, &rejection)
	require.Equal(t, code, rejection.Code, rejection.Text)
}

func TestEverythingThatATenantCreatesCountsTowardsItsQuota(t *testing.T) {
	for name, step := range map[string]func(l *limited, n string) error{
		"groups":            func(l *limited, n string) error { return l.touch(Pop{Group: n}) },
		"popped partitions": func(l *limited, n string) error { return l.touch(Pop{Partition: n}) },
		"queues":            func(l *limited, n string) error { return l.touch(Pop{Queue: n}) },
		"pushed partitions": func(l *limited, n string) error { return l.push("", n, "1") },
		"tiny messages":     func(l *limited, _ string) error { return l.push("", "p", "1") },
		"leases": func(l *limited, n string) error {
			_ = l.push("", "p", "1")
			return l.touch(Pop{Group: n, Batch: 100})
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := &limited{newStore(1 << 20), uuid.New(), 1 << 10}
			var err error
			for n := 0; err == nil; n++ {
				err = step(l, strconv.Itoa(n))
			}
			requireCode(t, err, wire.CodeEphemeralQuota)
			require.Greater(t, l.used, int64(30<<10))
			require.LessOrEqual(t, l.used, int64(49<<10))
			require.NoError(t, l.Store.push("q", "p", strings.Repeat("1", 800<<10)), "another tenant")
			l.Delete(Key{l.tenant, ""})
			l.Delete(Key{l.tenant, "0"})
			require.NoError(t, step(l, "0"))
		})
	}
}

func TestRetainedMessagesGiveWayWithinTheQuota(t *testing.T) {
	l := &limited{newStore(16 << 20), uuid.New(), 1 << 10}
	other := &limited{l.Store, uuid.New(), 1 << 10}
	require.NoError(t, other.push("", "p", "1"))
	require.NoError(t, other.touch(Pop{AutoAck: true}))
	for n := range 1000 {
		require.NoError(t, l.push("", strconv.Itoa(n), strings.Repeat("1", 1<<10)))
		require.NoError(t, l.touch(Pop{AutoAck: true}))
	}
	require.NoError(t, l.touch(Pop{Group: "late"}), "a new group makes them live again")
	require.Less(t, l.Stats().Bytes, int64(49<<10))
	batch, err := other.pop(Pop{Group: "late"})
	require.NoError(t, err)
	require.Len(t, batch, 1)
}

func TestTenantAtItsQuotaCanDrain(t *testing.T) {
	l := &limited{newStore(1 << 20), uuid.New(), 64 << 10}
	left := 0
	for l.push("", "p", "1") == nil {
		left++
	}
	for left > 0 {
		batch, err := l.pop(Pop{Batch: 1000})
		require.NoError(t, err)
		require.NotEmpty(t, batch)
		if left -= len(batch); left > 0 {
			requireCode(t, l.touch(Pop{}), wire.CodeRateLimited)
		}
		for _, m := range batch {
			_, err := l.Ack(Key{l.tenant, ""}, "", []Ack{{ID: "e:" + l.epoch + ":p:" + strconv.FormatUint(m.Sequence, 10)}})
			require.NoError(t, err)
		}
		l.quota = 0 // an operator lowers it
	}
}

func TestPopTakesOnlyWhatItHasRoomFor(t *testing.T) {
	s, key, req := newStore(1<<20), Key{Queue: "q"}, Pop{Batch: 2, AutoAck: true}
	require.NoError(t, s.push("q", "p", "1", "2", "3", "4"))
	var large *RoomError
	_, _, err := s.TryPop(key, req, Allowance{Room: 100, Shorten: true})
	require.ErrorAs(t, err, &large)
	_, _, err = s.TryPop(key, req, Allowance{Room: large.Need})
	require.ErrorAs(t, err, &large)
	for i, allowed := range []Allowance{{Room: large.Need - 1, Shorten: true}, {Room: large.Need}} {
		batch, _, err := s.TryPop(key, req, allowed)
		require.NoError(t, err)
		require.Len(t, batch, i+1)
		require.Equal(t, strconv.Itoa(i+1), string(batch[0].Payload))
	}
}
