package procedures_test

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

func TestDeadLetterIsStoredAndTheCursorMovesPastIt(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	b.leased(pid, group, "w", 1, 4)
	letter := store.DeadLetter{
		PartitionID: pid, Group: group, Worker: "w", Offset: 2, MessageID: uuid.New(), TransactionID: "tx",
		Payload: []byte(`{"a": [1, "x"]}`), Error: "no \x00such\xff account",
	}
	out, err := b.store.DLQHead(t.Context(), letter)
	require.NoError(t, err)
	require.True(t, out.OK, out.Error)
	require.Equal(t, finished(2, 11), b.state(pid, group))

	var id, partition, message uuid.UUID
	var name, tx, payload, reason string
	var offset int64
	var retries int
	b.One([]any{&id, &partition, &name, &offset, &message, &tx, &payload, &reason, &retries},
		`SELECT id, partition_id, consumer_group, "offset", message_id, transaction_id, payload::text, error, retry_count
		FROM queen.log_dlq WHERE failed_at BETWEEN now() - interval '1 minute' AND now()`)
	require.Equal(t, []any{out.ID, pid, group, int64(2), letter.MessageID, "tx", `{"a": [1, "x"]}`, "no such\uFFFD account", 1},
		[]any{id, partition, name, offset, message, tx, payload, reason, retries})

	for _, worker := range []string{"w", ""} {
		letter.Worker = worker
		again, err := b.store.DLQHead(t.Context(), letter)
		require.NoError(t, err)
		require.False(t, again.OK)
		require.NotEmpty(t, again.Error)
	}
	require.Equal(t, finished(2, 11), b.state(pid, group), "a second call does nothing")
	require.EqualValues(t, 1, b.Count(`SELECT count(*) FROM queen.log_dlq`))
}

func TestDeadLetterNeverMovesACursorBack(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	b.leased(pid, group, "w", 3, 4)
	out, err := b.store.DLQHead(t.Context(), store.DeadLetter{PartitionID: pid, Group: group, Worker: "w", Offset: 1, Payload: []byte(`1`)})
	require.NoError(t, err)
	require.True(t, out.OK)
	require.Equal(t, finished(3, 11), b.state(pid, group))
}

func TestDeadLetterRejects(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	b.leased(pid, group, "w", 0, 4)
	b.leased(pid, "late", "w", 0, 4)
	b.expireLease(pid, "late")
	cases := map[string]struct {
		group, worker, want string
	}{
		"a group without a cursor": {"none", "", "consumer not found"},
		"another worker":           {group, "x", "invalid or expired lease"},
		"an expired lease":         {"late", "w", "invalid or expired lease"},
	}
	for name, c := range cases {
		out, err := b.store.DLQHead(t.Context(), store.DeadLetter{PartitionID: pid, Group: c.group, Worker: c.worker, Offset: 1, Payload: []byte(`1`)})
		require.NoError(t, err, name)
		require.Equal(t, store.DLQOutcome{Code: codes[c.want], Error: c.want}, out, name)
	}
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_dlq`))
	require.Equal(t, held(0, 10, 1), b.state(pid, group))
}

// Any payload can be stored as a dead letter. A payload stored in the raw form comes back byte for
// byte, and any other as equal JSON.
func TestDeadLetterAcceptsAnyPayload(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	const raw, plain = true, false
	cases := map[string]struct {
		payload string
		raw     bool
	}{
		"an object":                      {`{"b": 1.50, "a": [true, false, null, "e9999"]}`, plain},
		"a number":                       {`-1.5E+10`, plain},
		"a small exponent":               {`1e-0000000000012`, plain},
		"an escaped pair":                {`"\ud83d\uDC1D \\u0000 \\\\"`, plain},
		"a replacement character":        {`"\ufffd"`, plain},
		"a NUL":                          {`{"a\u0000": 1}`, raw},
		"a lone high surrogate":          {`["\ud800"]`, raw},
		"a high surrogate before a rune": {`"\ud800\u0041"`, raw},
		"a lone low surrogate":           {`"\udc00"`, raw},
		"two high surrogates":            {`"\ud800\ud800"`, raw},
		"a surrogate at the end":         {`"\\\ud800`, raw},
		"a huge exponent":                {`1e999999`, raw},
		"a huge negative exponent":       {`1e-999999`, raw},
		"an exponent that would explode": {`[1E+131071]`, raw},
		"too many digits":                {`1` + strings.Repeat("0", 140000), raw},
		"too deep for the server":        {strings.Repeat("[", 200000) + strings.Repeat("]", 200000), raw},
		"invalid UTF-8":                  {"\"\xff\"", raw},
		"no JSON":                        {`{`, raw},
		"nothing":                        {``, raw},
		"the raw form itself":            {`{"$raw": "aGk="}`, raw},
		"the raw form with an escape":    {`{"\u0024raw": "aGk="}`, raw},
		"the raw form repeated":          {`{"$raw": 1, "$raw": 2}`, raw},
		"the raw form, not of text":      {`{"$raw": {"a": 1}}`, raw},
		"the raw key among others":       {`{"$raw": "aGk=", "more": 1}`, plain},
		"the raw key inside":             {`[{"$raw": "aGk="}]`, plain},
	}
	for name, c := range cases {
		b.Exec(`DELETE FROM queen.log_consumers`)
		b.Exec(`DELETE FROM queen.log_dlq`)
		b.leased(pid, group, "w", 0, 4)
		out, err := b.store.DLQHead(t.Context(), store.DeadLetter{PartitionID: pid, Group: group, Worker: "w", Offset: 1, Payload: []byte(c.payload)})
		require.NoError(t, err, name)
		require.True(t, out.OK, name)
		var stored string
		b.One([]any{&stored}, `SELECT payload::text FROM queen.log_dlq`)
		got := string(store.DecodeSnapshot([]byte(stored)))
		if c.raw {
			require.Equal(t, `{"$raw": "`+base64.StdEncoding.EncodeToString([]byte(c.payload))+`"}`, stored, name)
			require.Equal(t, c.payload, got, name)
		} else {
			require.JSONEq(t, c.payload, stored, name)
			require.Equal(t, stored, got, name)
		}
	}
}

// A dead letter without an ack is stored only while its message holds the partition up, and only once.
func TestDeadLetterWithACauseNeedsTheHead(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	cases := map[string]struct {
		cause store.DLQCause
		state string
		head  int64
	}{
		"idle":      {store.CauseSkip, `attempt_count = 1`, 1},
		"leased":    {store.CauseSkip, `worker_id = 'w', batch_end = 4, lease_expires_at = now() + interval '1 minute'`, 1},
		"conflated": {store.CauseSkip, `worker_id = 'w', batch_end = 4, conflated = TRUE`, 4},
		"waiting":   {store.CauseSkip, `retry_at = now() + interval '1 hour', failed_offset = 2, batch_retry_count = 1`, 2},
		"halted":    {store.CauseSkip, `halted_offset = 3, batch_retry_count = 3, last_error = 'no'`, 3},
		"given up":  {store.CauseGivenUp, `given_up_offset = 2`, 2},
	}
	for name, c := range cases {
		b.cursorAt(pid, name, 0)
		b.Exec(`UPDATE queen.log_consumers SET `+c.state+` WHERE consumer_group = $1`, name)
		file := func(cause store.DLQCause, offset int64) string {
			out, err := b.store.DLQHead(t.Context(), store.DeadLetter{PartitionID: pid, Group: name, Offset: offset, Payload: []byte(`1`), Cause: cause})
			require.NoError(t, err, name)
			return out.Error
		}
		require.Equal(t, store.NotTheHead, file(c.cause, c.head+1), name)
		if c.cause == store.CauseSkip {
			require.Equal(t, store.NotTheHead, file(store.CauseGivenUp, c.head), name)
		}
		require.Empty(t, file(c.cause, c.head), name)
		require.Equal(t, store.NotTheHead, file(c.cause, c.head), name)

		got := b.state(pid, name)
		require.Equal(t, finished(c.head, got.Consumed), got, name)
		require.EqualValues(t, 1, b.Count(`SELECT count(*) FROM queen.log_dlq WHERE consumer_group = $1`, name), name)
	}
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_consumers WHERE num_nonnulls(retry_at, halted_offset, given_up_offset, last_error) > 0`))

	out, err := b.store.DLQHead(t.Context(), store.DeadLetter{PartitionID: pid, Group: "idle", Offset: 2, Cause: store.CauseSkip, Gone: true})
	require.NoError(t, err)
	require.Equal(t, store.DLQOutcome{OK: true}, out, "a deleted message leaves no dead letter")
	require.Equal(t, finished(2, 2), b.state(pid, "idle"))
}
