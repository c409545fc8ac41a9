package verify

import (
	"encoding/json"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPayloadRoundTrip(t *testing.T) {
	t.Parallel()
	for _, want := range []Message{{}, {Sequence: -1}, {Partition: 999_999, Sequence: math.MaxInt64, SentAt: math.MaxInt64}} {
		payload := Append([]byte("before"), want, PayloadSize)[len("before"):]
		require.Len(t, payload, PayloadSize)
		require.True(t, json.Valid(payload))
		for _, text := range []string{string(payload), strings.Replace(string(payload), ":", ": ", 1)} {
			got, err := Parse([]byte(text))
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	}
}

func TestParseRejectsEveryChangedByteAndTruncation(t *testing.T) {
	t.Parallel()
	payload := Append(nil, Message{Partition: 1, Sequence: 42, SentAt: 99}, MinPayloadSize)
	for i := range payload {
		_, err := Parse(payload[:i])
		require.Error(t, err, "first %d bytes", i)
		payload[i] ^= 1
		_, err = Parse(payload)
		require.Error(t, err, "byte %d", i)
		payload[i] ^= 1
	}
}

func TestChecker(t *testing.T) {
	t.Parallel()
	// Pushes have two messages. In a script, s starts the next push, a capital letter accepts one (A
	// is the first), and a digit delivers that sequence.
	for name, tc := range map[string]struct {
		script string
		want   Counts
	}{
		"in order":                     {"sAsB0123", Counts{Delivered: 4}},
		"delivered before accepted":    {"s0A1s23B", Counts{Delivered: 4}},
		"missing":                      {"sAsB02", Counts{Delivered: 2, Missing: 2}},
		"swapped within a push":        {"sA10", Counts{Delivered: 2, OutOfOrder: 1}},
		"swapped pushes":               {"sAsB2301", Counts{Delivered: 4, OutOfOrder: 2}},
		"concurrent pushes":            {"ssAB2301", Counts{Delivered: 4}},
		"failed push never arrives":    {"ssB23", Counts{Delivered: 2}},
		"failed push arrives late":     {"ssB2301", Counts{Delivered: 4}},
		"duplicate of an open push":    {"sA001", Counts{Delivered: 2, Duplicates: 1}},
		"duplicate of a finished push": {"sAsB01230", Counts{Delivered: 4, Duplicates: 1}},
		"never sent":                   {"sA012", Counts{Delivered: 2, Unknown: 1}},
	} {
		c := NewChecker(1, 2)
		for _, action := range tc.script {
			switch {
			case action == 's':
				c.Start(0)
			case action >= 'A':
				c.Accept(0, 2*int64(action-'A'))
			default:
				c.Receive(Message{Sequence: int64(action - '0')})
			}
		}
		require.Equal(t, tc.want, c.Counts(), name)
	}
}

func TestCheckerRejectsMessagesOutOfRange(t *testing.T) {
	t.Parallel()
	c := NewChecker(2, 1)
	c.Start(0)
	for _, m := range []Message{{Partition: -1}, {Partition: 1}, {Partition: 2}, {Sequence: -1}} {
		require.False(t, c.Receive(m))
	}
	require.Equal(t, Counts{Unknown: 4}, c.Counts())
}

func TestCheckerForgetsDeliveredPushes(t *testing.T) {
	t.Parallel()
	c := NewChecker(1, 1)
	first, second := c.Start(0), c.Start(0)
	c.Accept(0, first)
	require.True(t, c.Receive(Message{Sequence: first}))
	require.True(t, c.Receive(Message{Sequence: second}))
	c.Accept(0, second)
	require.Empty(t, c.partitions[0].open)
}
