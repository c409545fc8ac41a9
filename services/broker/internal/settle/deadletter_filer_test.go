package settle_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

var (
	errAborted  error = &pgconn.PgError{Severity: "ERROR", Code: "40001", Message: "could not serialize"}
	errRejected error = &pgconn.PgError{Severity: "ERROR", Code: "22000", Message: "data exception"}
	errLost           = fmt.Errorf("dlq head: %w", context.DeadlineExceeded)
)

const leaseGone = "invalid or expired lease"

// fakeLetters holds one segment and returns a list of responses from DLQHead.
type fakeLetters struct {
	segment     store.Segment
	found       bool
	segErrs     []error
	responses   []any // error or store.DLQOutcome
	deadLetters []store.DeadLetter
}

func (f *fakeLetters) SpanSegments(context.Context, []store.PartitionSpan) ([][]store.Segment, error) {
	if len(f.segErrs) > 0 {
		err := f.segErrs[0]
		f.segErrs = f.segErrs[1:]
		return nil, err
	}
	if !f.found {
		return [][]store.Segment{nil}, nil
	}
	return [][]store.Segment{{f.segment}}, nil
}

func (f *fakeLetters) DLQShared(ctx context.Context, letters []store.DeadLetter) (out []store.DLQOutcome, err error) {
	out = make([]store.DLQOutcome, len(letters))
	for i := 0; i < len(letters) && err == nil; i++ {
		out[i], err = f.DLQHead(ctx, letters[i])
	}
	return out, err
}

func (f *fakeLetters) DLQHead(_ context.Context, d store.DeadLetter) (store.DLQOutcome, error) {
	f.deadLetters = append(f.deadLetters, d)
	if len(f.responses) == 0 {
		return store.DLQOutcome{OK: true}, nil
	}
	a := f.responses[0]
	f.responses = f.responses[1:]
	if err, ok := a.(error); ok {
		return store.DLQOutcome{}, err
	}
	return a.(store.DLQOutcome), nil
}

func setupFiler(t *testing.T) (*fakeLetters, *settle.Filer, settle.Poison) {
	t.Helper()
	packer, err := segment.NewPacker(3)
	require.NoError(t, err)
	reader, err := segment.NewReader(0)
	require.NoError(t, err)
	blob, _, err := packer.Pack([]segment.Frame{
		{MessageID: uuid.New(), TransactionID: "first", Payload: []byte(`1`)},
		{MessageID: uuid.UUID{9}, TransactionID: "poison", Payload: []byte(`{"a":"\u0000"}`)},
	})
	require.NoError(t, err)
	f := &fakeLetters{segment: store.Segment{Base: 40, End: 41, Blob: blob}, found: true}
	p := settle.Poison{PartitionID: uuid.UUID{1}, Group: "g", Worker: "w", Offset: 41}
	return f, settle.NewFiler(f, reader, slog.New(slog.DiscardHandler)), p
}

func soon() time.Time { return time.Now().Add(time.Second) }

func TestDeadLetterKeepsTheOriginalMessage(t *testing.T) {
	t.Parallel()
	f, filer, p := setupFiler(t)
	p.Reason = "boom"
	rejection, err := filer.File(t.Context(), soon(), p)
	require.NoError(t, err)
	require.Empty(t, rejection)
	require.Equal(t, []store.DeadLetter{{
		PartitionID: uuid.UUID{1}, Group: "g", Worker: "w", Offset: 41, MessageID: uuid.UUID{9},
		TransactionID: "poison", Payload: []byte(`{"a":"\u0000"}`), Error: "boom",
	}}, f.deadLetters)
}

func TestReasons(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		errors []string // one completed item, then failed items; the last one is dead-lettered
		want   string
	}{
		"of the poison message":                            {[]string{"", "other", "mine"}, "mine"},
		"the first reason, if the poison message has none": {[]string{"completed", "", "first", "second", ""}, "first"},
		"the default, if no item has a reason":             {[]string{"", ""}, "Retries exhausted"},
		"invalid bytes are removed":                        {[]string{"", "a\x00b\xffc"}, "ab\uFFFDc"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, filer, p := setupFiler(t)
			p.Reason = settle.DeadLetterReason(len(c.errors), len(c.errors)-1, func(i int) *wire.AckItem {
				return &wire.AckItem{Status: []string{wire.AckCompleted, wire.AckFailed}[min(i, 1)], Error: c.errors[i]}
			})
			_, err := filer.File(t.Context(), soon(), p)
			require.NoError(t, err)
			require.Equal(t, c.want, f.deadLetters[0].Error)
		})
	}
}

func TestOutcomes(t *testing.T) {
	t.Parallel()
	ok, gone := store.DLQOutcome{OK: true}, store.DLQOutcome{Error: leaseGone}
	for name, c := range map[string]struct {
		prepare     func(*fakeLetters, *settle.Poison)
		rejection   string
		err         error
		deadLetters int
	}{
		"segment gone":    {func(f *fakeLetters, _ *settle.Poison) { f.found = false }, "dlq rejected", nil, 0},
		"segment corrupt": {func(f *fakeLetters, _ *settle.Poison) { f.segment.Blob = f.segment.Blob[:9] }, "dlq rejected", nil, 0},
		"temporary aborts": {func(f *fakeLetters, _ *settle.Poison) {
			f.segErrs = []error{errAborted, errLost}
			f.responses = []any{errAborted, ok}
		}, "", nil, 2},
		"lease gone": {func(f *fakeLetters, _ *settle.Poison) { f.responses = []any{gone} }, leaseGone, nil, 1},
		"lost response, stored by the first attempt": {func(f *fakeLetters, _ *settle.Poison) { f.responses = []any{errLost, gone} }, "", nil, 2},
		"rejected":           {func(f *fakeLetters, _ *settle.Poison) { f.responses = []any{errRejected} }, "", errRejected, 1},
		"segment unreadable": {func(f *fakeLetters, _ *settle.Poison) { f.segErrs = []error{errRejected} }, "", errRejected, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f, filer, p := setupFiler(t)
				c.prepare(f, &p)
				rejection, err := filer.File(t.Context(), soon(), p)
				require.ErrorIs(t, err, c.err)
				require.Equal(t, c.rejection, rejection.Text)
				require.Len(t, f.deadLetters, c.deadLetters)
			})
		})
	}
}

func TestAttemptsEndAtTheDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, filer, p := setupFiler(t)
		for range 1000 {
			f.responses = append(f.responses, errAborted)
		}
		_, err := filer.File(t.Context(), soon(), p)
		require.ErrorIs(t, err, errAborted)
		require.NotEmpty(t, f.responses)
		require.Greater(t, len(f.deadLetters), 3)
	})
}

func TestACursorWithoutALeasePassesADeletedMessage(t *testing.T) {
	t.Parallel()
	f, filer, p := setupFiler(t)
	f.found, p.Worker, p.Cause = false, "", store.CauseGivenUp
	rejection, err := filer.File(t.Context(), soon(), p)
	require.NoError(t, err)
	require.Equal(t, settle.Gone, rejection)
	require.Equal(t, []store.DeadLetter{{PartitionID: p.PartitionID, Group: "g", Offset: 41, Cause: store.CauseGivenUp, Gone: true}}, f.deadLetters)
}
