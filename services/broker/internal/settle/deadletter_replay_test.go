package settle_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// fakeReplayStore returns its list of responses, and after that reports success.
type fakeReplayStore struct {
	settle.ReplayStore
	responses []any // error or store.Replayed
	calls     []segment.Packed
}

func (*fakeReplayStore) Originals(context.Context, uuid.UUID, []uuid.UUID) (map[uuid.UUID]*wire.Original, error) {
	return map[uuid.UUID]*wire.Original{}, nil
}

func (f *fakeReplayStore) MoveOne(_ context.Context, m segment.Packed, _ uuid.UUID, _ string) (store.Replayed, error) {
	f.calls = append(f.calls, m)
	if len(f.responses) == 0 {
		return store.Replayed{Result: store.ReplayMoved, Offset: 7}, nil
	}
	a := f.responses[0]
	f.responses = f.responses[1:]
	if err, failed := a.(error); failed {
		return store.Replayed{}, err
	}
	return a.(store.Replayed), nil
}

type woken []string

func (w *woken) Wake(_ uuid.UUID, queue, partition string) { *w = append(*w, queue+"/"+partition) }

func setupReplayer(t *testing.T, responses ...any) (*settle.Replayer, *fakeReplayStore, *woken) {
	t.Helper()
	packer, err := segment.NewPacker(segment.DefaultLevel)
	require.NoError(t, err)
	f, w := &fakeReplayStore{responses: responses}, &woken{}
	return settle.NewReplayer(time.Minute, settle.ReplayDeps{Store: f, Packer: packer, IDs: produce.NewIDs(), Announcer: w}), f, w
}

var dead = store.Letter{ID: uuid.MustParse("0190b7a4-0000-7000-8000-000000000001"), Payload: []byte(`{"a":1}`)}

func move() settle.Move {
	return settle.Move{Tenant: store.DefaultTenant(), ProducerSub: "me", Letter: dead, Queue: "q", Partition: "p", OnlyGroup: new(false)}
}

func TestReplayPushesOneMessage(t *testing.T) {
	t.Parallel()
	s, f, w := setupReplayer(t)
	out, err := s.Move(t.Context(), move())
	require.NoError(t, err)
	require.Equal(t, store.Replayed{Result: store.ReplayMoved, Offset: 7}, out.Replayed)
	require.Equal(t, "dlq:"+dead.ID.String(), out.TransactionID)
	require.Equal(t, woken{"q/p"}, *w)
	require.Len(t, f.calls, 1)
	want := segment.Hash(out.TransactionID)
	require.Equal(t, want[:], f.calls[0].Hashes)
	reader, err := segment.NewReader(0)
	require.NoError(t, err)
	frame, err := reader.Frame(f.calls[0].Blob, 0)
	require.NoError(t, err)
	require.Equal(t, segment.Frame{MessageID: out.MessageID, TransactionID: out.TransactionID, ProducerSub: "me", Payload: dead.Payload}, frame)
}

func TestUnsuccessfulReplayIsNotAnnounced(t *testing.T) {
	t.Parallel()
	for _, result := range []store.ReplayResult{store.ReplayDuplicate, store.ReplayGone} {
		s, _, w := setupReplayer(t, store.Replayed{Result: result, Offset: 3})
		out, err := s.Move(t.Context(), move())
		require.NoError(t, err)
		require.Equal(t, store.Replayed{Result: result, Offset: 3}, out.Replayed)
		require.Equal(t, uuid.Nil, out.MessageID)
		require.Empty(t, *w)
	}
}

func TestAbortedReplayIsRetried(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		aborted := fmt.Errorf("replay: %w", &pgconn.PgError{Severity: "ERROR", Code: "40P01"})
		s, f, w := setupReplayer(t, aborted, aborted)
		out, err := s.Move(t.Context(), move())
		require.NoError(t, err)
		require.Equal(t, store.ReplayMoved, out.Result)
		require.Len(t, f.calls, 3)
		require.Equal(t, f.calls[0], f.calls[2], "the same message")
		require.Equal(t, woken{"q/p"}, *w)
	})
}

func TestOtherReplayFailuresAreNotRetried(t *testing.T) {
	t.Parallel()
	for name, failure := range map[string]error{
		"lost":     fmt.Errorf("replay: %w", context.DeadlineExceeded),
		"rejected": fmt.Errorf("replay: %w", &pgconn.PgError{Severity: "ERROR", Code: "P0001"}),
	} {
		s, f, w := setupReplayer(t, failure)
		_, err := s.Move(t.Context(), move())
		require.ErrorIs(t, err, failure, name)
		require.Equal(t, name == "lost", sqlcall.Ambiguous(err))
		require.Len(t, f.calls, 1)
		require.Empty(t, *w)
	}
}
