package httpapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/features/browse"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

var aLetter = store.Letter{
	ID: uuid.MustParse("0190b7a4-0000-7000-8000-000000000001"), Queue: "q", Partition: "p", Group: "g", TransactionID: "t",
}

// fakeDeadLetters has one dead letter at every address and under every id.
type fakeDeadLetters struct {
	admin.DeadLetters
	admin.Mover
	lookup, move, purge error
	outcome             settle.Moved
}

func (g *fakeDeadLetters) DLQLetter(context.Context, uuid.UUID, uuid.UUID) (store.Letter, bool, error) {
	return aLetter, true, g.lookup
}

func (g *fakeDeadLetters) DLQNewest(context.Context, uuid.UUID, uuid.UUID, string) (store.Letter, bool, error) {
	return aLetter, true, g.lookup
}

func (g *fakeDeadLetters) DLQDelete(context.Context, uuid.UUID, uuid.UUID, string) (int64, error) {
	return 0, g.lookup
}

func (g *fakeDeadLetters) DLQDeleteByID(context.Context, uuid.UUID, uuid.UUID) (int64, error) {
	return 0, g.lookup
}

func (g *fakeDeadLetters) DLQPurge(context.Context, store.DLQFilter, int) (int64, error) {
	return 0, g.purge
}

func (g *fakeDeadLetters) Move(context.Context, settle.Move) (settle.Moved, error) {
	return g.outcome, g.move
}

// setupDeadLetters also returns the paths of the two replay routes.
func setupDeadLetters(t *testing.T) (*bundle, *fakeDeadLetters, []string) {
	t.Helper()
	g := &fakeDeadLetters{outcome: settle.Moved{Replayed: store.Replayed{Result: store.ReplayMoved}}}
	b := setup(t, func(d *parts) {
		d.admin.DeadLetters, d.admin.Mover = g, g
	})
	return b, g, []string{"/api/v1/dlq/" + aLetter.ID.String() + "/replay", "/api/v1/messages/" + uuid.NewString() + "/t/retry"}
}

func TestFailedReplayReportsWhetherTheRowWasRemoved(t *testing.T) {
	t.Parallel()
	b, g, paths := setupDeadLetters(t)
	for failure, want := range map[error]string{
		fmt.Errorf("replay: %w", context.DeadlineExceeded):                      `{"success":false,"error":"dlq replay failed: replay: context deadline exceeded","dlqRowRemoved":null}`,
		error(&pgconn.PgError{Severity: "ERROR", Code: "P0001", Message: "no"}): `{"success":false,"error":"dlq replay failed: ERROR: no (SQLSTATE P0001)","dlqRowRemoved":false}`,
	} {
		g.move = failure
		for _, path := range paths {
			b.want("POST", path, `{}`, http.StatusInternalServerError, want)
		}
	}
	g.move = fmt.Errorf("acquire: %w", pgdb.ErrPool)
	for _, path := range paths {
		b.want("POST", path, `{}`, http.StatusServiceUnavailable,
			`{"success":false,"error":"pool","detail":"the database cannot be reached","dlqRowRemoved":false}`)
	}
	g.lookup = errors.New("boom")
	b.want("POST", paths[0], `{}`, http.StatusInternalServerError, `{"success":false,"error":"dlq lookup failed: boom","dlqRowRemoved":false}`)
	b.want("POST", paths[1], `{}`, http.StatusInternalServerError, `{"error":"dlq lookup failed: boom"}`)
	b.want("DELETE", "/api/v1/messages/"+uuid.NewString()+"/t", "", http.StatusInternalServerError, `{"error":"dlq delete failed: boom"}`)
	g.purge = errors.New("boom")
	b.want("DELETE", "/api/v1/dlq?queue=q", "", http.StatusInternalServerError, `{"error":"dlq purge failed: boom"}`)
}

func TestConcurrentlyRemovedDeadLetterIsNotFound(t *testing.T) {
	t.Parallel()
	b, g, paths := setupDeadLetters(t)
	g.outcome = settle.Moved{Replayed: store.Replayed{Result: store.ReplayGone}}
	for _, path := range paths {
		res, body := b.call("POST", path, "")
		require.Equal(t, http.StatusNotFound, res.StatusCode, body)
		require.Contains(t, body, `"error":"Message not found"`)
	}
}

// failingBrowser returns an error from every call.
type failingBrowser struct {
	browse.Browser
	browse.Traces
	err error
}

func (l failingBrowser) Page(context.Context, browse.MessageFilter) ([]byte, error) {
	return nil, l.err
}
func (l failingBrowser) Message(context.Context, uuid.UUID, uuid.UUID, string) ([]byte, error) {
	return nil, l.err
}

func (l failingBrowser) RecordTrace(context.Context, browse.TraceRecord) (json.RawMessage, error) {
	return nil, l.err
}
func (l failingBrowser) TraceNames(context.Context, sqlcall.Scope, browse.PageArgs) (json.RawMessage, error) {
	return nil, l.err
}

func TestBrowseErrorStatuses(t *testing.T) {
	t.Parallel()
	message := "/api/v1/messages/" + uuid.NewString() + "/t"
	trace := `{"transactionId":"t","partitionId":"` + uuid.NewString() + `","data":1}`
	for _, c := range []struct {
		err                          error
		method, path, body, response string
		status                       int
	}{
		{errors.New("boom"), "GET", "/api/v1/messages", "", `{"error":"message list failed: boom"}`, 500},
		{errors.New("boom"), "GET", message, "", `{"error":"message lookup failed: boom"}`, 500},
		{errors.New("boom"), "POST", "/api/v1/traces", trace, `{"error":"trace failed: boom"}`, 500},
		{errors.New("boom"), "GET", "/api/v1/traces/names", "", `{"error":"trace lookup failed: boom"}`, 500},
		{pgdb.ErrPool, "GET", "/api/v1/messages", "", unreachable, 503},
		{&listing.FilterError{Text: "too much"}, "GET", "/api/v1/messages", "", `{"error":"too much"}`, 400},
		{browse.ErrNotFound, "GET", message, "", `{"error":"Message not found"}`, 404},
		{browse.ErrDecode, "GET", message, "", `{"error":"frame decode failed","code":"segment_corrupt"}`, 500},
	} {
		b := setup(t, func(d *parts) {
			d.browse.Browser, d.browse.Traces = failingBrowser{err: c.err}, failingBrowser{err: c.err}
		})
		b.want(c.method, c.path, c.body, c.status, c.response)
	}
}
