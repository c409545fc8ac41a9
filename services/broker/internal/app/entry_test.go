package app

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/wire"
)

// frontEnd calls the engine of a running broker as any protocol would.
type frontEnd struct {
	*fixture
	lines  *logtest.Recorder
	tenant uuid.UUID
}

func serveTenants(t *testing.T) *frontEnd {
	t.Helper()
	cfg := configFor(pgtest.NewConfig(t))
	cfg.Server.MaxBodyBytes = 4 << 20
	cfg.Security = auth.Config{
		Enabled: true, Algorithm: "HS256", Secret: "0123456789abcdef0123456789abcdef", RolesClaim: "role", TenantClaim: "org",
		RoleAdmin: "admin", RoleReadWrite: "read-write", RoleReadOnly: "read-only", RoleWriteOnly: "write-only",
	}
	b := serve(t, cfg)
	t.Cleanup(func() { require.NoError(t, b.stop()) })
	f := &frontEnd{fixture: b, tenant: uuid.New()}
	f.core.Gate.Audit, f.lines = logtest.NewRecorder()
	return f
}

// as makes one call with the given role, and returns its error.
func (f *frontEnd) as(role entry.Roles, use func(*entry.Call) error) error {
	call := f.core.Gate.Begin(&entry.Caller{Subject: "shop", Roles: role, Tenant: f.tenant})
	defer call.End(f.t.Context())
	return use(call)
}

// must makes one call as an admin, which has to succeed.
func must[T any](f *frontEnd, use func(*entry.Call) (T, error)) (result T) {
	f.t.Helper()
	require.NoError(f.t, f.as(entry.Admin, func(c *entry.Call) (err error) {
		result, err = use(c)
		return err
	}))
	return result
}

// consume pops the queue for the group, acks with the status, and returns the payloads.
func (f *frontEnd) consume(at admin.Scope, status string) (payloads []string) {
	f.t.Helper()
	ctx := f.t.Context()
	popped := must(f, func(c *entry.Call) (*deliver.Result, error) {
		return f.core.Messages.Pop(ctx, c, deliver.Request{Route: deliver.Specific, Queue: at.Queue, Partition: wire.DefaultPartition, Query: wire.PopQuery{Group: at.Group}})
	})
	defer popped.Release()
	for _, m := range popped.Messages() {
		require.Equal(f.t, "shop", m.ProducerSub)
		_, headers := settle.SplitOriginal(m.TransactionID, m.Headers)
		payloads = append(payloads, string(m.Data)+string(headers))
		item := wire.AckItem{TransactionID: m.TransactionID, PartitionID: m.PartitionID, LeaseID: popped.LeaseID, Group: at.Group, Status: status}
		acked := must(f, func(c *entry.Call) ([]wire.AckResult, error) {
			return f.core.Messages.Ack(ctx, c, wire.AckRequest{Items: []wire.AckItem{item}})
		})
		require.True(f.t, acked[0].Success, acked[0].Error)
	}
	return payloads
}

func TestEngineServesWithoutHTTP(t *testing.T) {
	t.Parallel()
	f, ctx, at := serveTenants(t), t.Context(), admin.Scope{Queue: "orders", Group: "billing"}
	stored := must(f, func(c *entry.Call) (json.RawMessage, error) {
		doc, _, err := f.admin.Configure(ctx, c, queues.ConfigureRequest{Queue: at.Queue, Options: []byte(`{"lease_time":"77"}`)})
		return doc, err
	})
	require.Regexp(t, `"leaseTime": ?77`, string(stored))
	must(f, func(c *entry.Call) ([]wire.PushResult, error) {
		return f.core.Messages.Push(ctx, c, []wire.PushItem{{Queue: at.Queue, Payload: []byte(`1`), Headers: []byte(`{ "a": "b" }`)}, {Queue: at.Queue, Payload: []byte(`2`)}})
	})
	other := *f
	other.tenant = uuid.New()
	require.Empty(t, other.consume(at, ""), "another tenant")
	require.Equal(t, []string{`1{"a":"b"}`, `2`}, f.consume(at, ""))
	require.Empty(t, f.consume(at, ""))

	fetched := must(f, func(c *entry.Call) (*deliver.FetchResult, error) {
		return f.core.Messages.Fetch(ctx, c, wire.Fetch{Entries: []wire.FetchEntry{{Queue: at.Queue, Offset: 1}}}, payloads{})
	})
	require.Equal(t, `2`, string(fetched.Buffer.Bytes))
	fetched.Release()

	head := admin.Scope{Queue: at.Queue, Group: at.Group, Partition: wire.DefaultPartition}
	must(f, func(c *entry.Call) (admin.Changed, error) {
		return f.admin.SeekQueue(ctx, c, at.Queue, at.Group, admin.Seek{ToStart: true})
	})
	must(f, func(c *entry.Call) (admin.Changed, error) { return f.admin.Pause(ctx, c, at, time.Time{}) })
	require.Empty(t, f.consume(at, ""), "paused")
	must(f, func(c *entry.Call) (admin.Skipped, error) { return f.admin.Skip(ctx, c, head, admin.Skip{}) })
	must(f, func(c *entry.Call) (admin.Changed, error) { return f.admin.Resume(ctx, c, at, true) })
	require.Equal(t, []string{`2`}, f.consume(at, wire.AckDLQ))
	redriven := must(f, func(c *entry.Call) (settle.Redriven, error) {
		return f.admin.Redrive(ctx, c, admin.Redrive{Queue: at.Queue})
	})
	require.EqualValues(t, 2, redriven.Replayed)
	require.Equal(t, []string{`1{"a":"b"}`, `2`}, f.consume(at, ""))

	purged := must(f, func(c *entry.Call) (admin.Purged, error) { return f.admin.Purge(ctx, c, at.Queue, admin.Purge{}) })
	require.EqualValues(t, 4, purged[admin.PurgeMessages])
	must(f, func(c *entry.Call) (json.RawMessage, error) { return f.admin.DeleteQueue(ctx, c, at.Queue) })
	require.ErrorIs(t, f.as(entry.Admin, func(c *entry.Call) error { return errorOf(f.admin.Purge(ctx, c, at.Queue, admin.Purge{})) }), entry.ErrNotFound)

	require.Contains(t, f.lines.String(), "subject=shop role=admin tenant="+f.tenant.String()+" operation=delete queue=orders")
	require.NotContains(t, f.lines.String(), "operation=push")
	require.Zero(t, f.core.Gate.Memory.Bodies.Used()+f.core.Gate.Memory.Items.Used()+f.core.Pops.Replies.Budget().Used())
}

func errorOf[T any](_ T, err error) error { return err }

// rejection is one request in both forms. The engine's error and the response both contain text.
type rejection struct {
	role          entry.Roles // default admin
	request, body string
	call          func(*entry.Call) error
	status        int
	text          string
}

func (f *frontEnd) rejects(r rejection) {
	t := f.t
	t.Helper()
	r.role = cmp.Or(r.role, entry.Admin)
	err := f.as(r.role, r.call)
	require.ErrorContains(t, err, r.text, r.request)
	require.Equal(t, r.status, httpapi.StatusOf(err), "%s: %v", r.request, err)

	f.token, err = f.cfg.Security.Sign(auth.Grant{Roles: r.role, Tenant: f.tenant, Lifetime: time.Hour}, time.Now())
	require.NoError(t, err)
	method, path, _ := strings.Cut(r.request, " ")
	status, body := f.call(method, "/api/v1"+path, r.body)
	require.Equal(t, r.status, status, "%s: %s", r.request, body)
	require.Contains(t, body, r.text, r.request)
}

// push returns the rejection for n copies of a message.
func (f *frontEnd) push(n int, queue, payload, headers string, status int, text string) rejection {
	item := fmt.Sprintf(`,{"queue":%q,"payload":%s,"headers":%s}`, queue, payload, headers)
	return rejection{request: "POST /push", body: `{"items":[` + strings.Repeat(item, n)[1:] + `]}`, status: status, text: text, call: func(c *entry.Call) error {
		return errorOf(f.core.Messages.Push(f.t.Context(), c, slices.Repeat([]wire.PushItem{{Queue: queue, Payload: []byte(payload), Headers: []byte(headers)}}, n)))
	}}
}

func TestEngineRejectsWhatHTTPRejects(t *testing.T) {
	t.Parallel()
	f, ctx, long := serveTenants(t), t.Context(), strings.Repeat("x", 1025)
	type call = func(*entry.Call) error
	pops := func(queue string, q wire.PopQuery) call {
		return func(c *entry.Call) error {
			return errorOf(f.core.Messages.Pop(ctx, c, deliver.Request{Queue: queue, Query: q}))
		}
	}
	acks := func(item wire.AckItem) call {
		return func(c *entry.Call) error {
			return errorOf(f.core.Messages.Ack(ctx, c, wire.AckRequest{Items: []wire.AckItem{item}}))
		}
	}
	seeks := func(to admin.Seek) call {
		return func(c *entry.Call) error { return errorOf(f.admin.SeekQueue(ctx, c, "q", "g", to)) }
	}
	configures := func(options string) call {
		return func(c *entry.Call) error {
			_, _, err := f.admin.Configure(ctx, c, queues.ConfigureRequest{Queue: "q", Options: []byte(options)})
			return err
		}
	}
	transacts := func(c *entry.Call) error {
		return c.AdmitTransaction(ctx, &wire.TxRequest{Ops: []wire.TxOp{{Push: wire.PushItem{Queue: long, Payload: []byte("1")}}}})
	}
	fetches := func(c *entry.Call) error {
		return errorOf(f.core.Messages.Fetch(ctx, c, wire.Fetch{Entries: []wire.FetchEntry{{Queue: long}}}, payloads{}))
	}
	pauses := func(c *entry.Call) error {
		return errorOf(f.admin.Pause(ctx, c, admin.Scope{Queue: "q", Group: "g"}, time.Unix(1e9, 0)))
	}
	deletes := func(c *entry.Call) error { return errorOf(f.admin.DeleteQueue(ctx, c, long)) }
	purges := func(c *entry.Call) error { return errorOf(f.admin.Purge(ctx, c, "q", admin.Purge{})) }
	redrives := func(c *entry.Call) error {
		return errorOf(f.admin.Redrive(ctx, c, admin.Redrive{Queue: "q"}))
	}
	replays := func(c *entry.Call) error { return errorOf(f.admin.Replay(ctx, c, "x", admin.Destination{})) }
	holdsPushes := func(c *entry.Call) error { return f.admin.SetPushMaintenance(ctx, c, true) }
	const forbidden, group = "Insufficient permissions", "POST /consumer-groups/g/queues/q"
	valid := f.push(1, "q", "1", "{}", 500, "push maintenance is on")

	for _, r := range []rejection{
		{entry.ReadOnly, valid.request, valid.body, valid.call, 403, forbidden},
		{entry.WriteOnly, "GET /pop/queue/q", "", pops("q", wire.PopQuery{}), 403, forbidden},
		{entry.WriteOnly, "POST /fetch", "", fetches, 403, forbidden},
		{entry.WriteOnly, "POST /ack", "", acks(wire.AckItem{}), 403, forbidden},
		{entry.WriteOnly, "POST /transaction", "", transacts, 403, forbidden},
		{entry.ReadOnly, "POST /configure", "", configures("{}"), 403, forbidden},
		{entry.ReadOnly, group + "/seek", "", seeks(admin.Seek{}), 403, forbidden},
		{entry.ReadOnly, "POST /dlq/redrive", "", redrives, 403, forbidden},
		{entry.ReadWrite, "DELETE /resources/queues/" + long, "", deletes, 403, forbidden},
		{entry.ReadWrite, "POST /resources/queues/q/purge", "", purges, 403, forbidden},
		{entry.Admin, "POST /system/maintenance", `{"enabled":true}`, holdsPushes, 403, forbidden}, // not of the default tenant

		f.push(1, "", "1", "{}", 400, "a name of 1 to 255 characters is needed"),
		f.push(1, long, "1", "{}", 400, "longer than 255 characters"),
		f.push(1, "a\nb", "1", "{}", 400, "holds a control character"),
		f.push(1, "q", "{x", "{}", 400, "payload"),
		f.push(1, "q", strings.Repeat("[", 513)+strings.Repeat("]", 513), "{}", 400, "nested deeper than 512"),
		f.push(1, "q", "1", `{"a":1}`, 400, "must be a string"),
		f.push(105_000, "q", "1", "{}", 413, "too large for this broker's memory"),
		{0, "GET /pop/queue/" + long, "", pops(long, wire.PopQuery{}), 400, "longer than 255 characters"},
		{0, "GET /pop/queue/q?consumerGroup=" + long, "", pops("q", wire.PopQuery{Group: long}), 400, "longer than 1024 bytes"},
		{0, "GET /pop/queue/q?conflation=true", "", pops("q", wire.PopQuery{Conflation: wire.ConflationOn}), 400, "needs a consumerGroup"},
		{0, "POST /fetch", `{"entries":[{"queue":"` + long + `","offset":0}]}`, fetches, 400, "longer than 255 characters"},
		{0, "POST /ack", `{"transactionId":"t"}`, acks(wire.AckItem{TransactionID: "t"}), 400, "an ack needs the partitionId"},
		{0, "POST /ack", `{"leaseId":"` + long + `"}`, acks(wire.AckItem{LeaseID: long}), 400, "longer than 1024 bytes"},
		{0, "POST /ack", `{"delayMs":1}`, acks(wire.AckItem{HasDelay: true, DelayMs: 1}), 400, "a delay is allowed only with"},
		{0, "POST /transaction", `{"operations":[{"type":"push","queue":"` + long + `","payload":1}]}`, transacts, 400, "longer than 255 characters"},
		{0, "POST /configure", `{"queue":"q","options":{"leaseTime":"x"}}`, configures(`{"leaseTime":"x"}`), 400, "leaseTime"},
		{0, group + "/seek", `{}`, seeks(admin.Seek{}), 400, admin.SeekTargets},
		{0, group + "/seek", `{"toEnd":true,"toStart":true}`, seeks(admin.Seek{ToEnd: true, ToStart: true}), 400, "exactly one target"},
		{0, group + "/seek", `{"offset":0}`, seeks(admin.Seek{Offset: new(int64)}), 400, "an offset belongs to one partition"},
		{0, group + "/pause", `{"until":1000000000}`, pauses, 400, "must be in the future"},
		{0, "DELETE /resources/queues/" + long, "", deletes, 400, "longer than 255 characters"},
		{0, "POST /resources/queues/q/purge", "", purges, 404, "Queue not found"},
		{0, "POST /dlq/redrive", `{"queue":"q"}`, redrives, 404, "Queue not found"},
	} {
		f.rejects(r)
	}

	f.core.Connected.Store(false)
	f.rejects(rejection{0, "GET /pop/queue/q", "", pops("q", wire.PopQuery{}), 503, ""})
	f.core.Connected.Store(true)

	f.tenant = store.DefaultTenant()
	require.NoError(t, f.as(entry.Admin, holdsPushes))
	f.rejects(valid)
	f.rejects(rejection{0, "POST /dlq/redrive", `{"queue":"q"}`, redrives, 503, valid.text})
	f.rejects(rejection{0, "POST /dlq/x/replay", "", replays, 503, valid.text})
}

func TestEngineAndHTTPShareTheBudgets(t *testing.T) {
	t.Parallel()
	f := serveTenants(t)
	bounds := f.core.Gate.Memory
	bounds.MaxBodyBytes, bounds.InflightWait = 1000, time.Millisecond
	f.rejects(f.push(1, "q", strings.Repeat("1", 1001), "{}", 413, "QUEEN_MAX_BODY_BYTES allows 1000 bytes"))

	small := f.push(1, "q", "1", "{}", 429, "")
	var others []*limits.Reservation
	for range 1000 { // small ones, which also fill the reserve
		others = append(others, new(bounds.Bodies.Reservation()))
		others[len(others)-1].Set(bounds.Bodies.Size() / 500)
	}
	f.rejects(small)
	for _, hold := range others {
		hold.Release()
	}
	require.NoError(t, f.as(entry.Admin, small.call))
}

// payloads encodes a fetch as the payloads of its first entry.
type payloads struct{}

func (payloads) Append(dst []byte, _ bool, m *wire.FetchRecord) []byte {
	return append(dst, m.Payload...)
}

func (payloads) Finish(dst []byte, r *deliver.FetchResult) []byte {
	return append(dst, r.Entries[0].Records...)
}
