package kv_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"

	"github.com/queenmq/queen/services/broker/internal/features/kv"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/testing/telemetrytest"
)

// heldStore blocks each call until the test releases it, and then returns one indexed result per
// operation.
type heldStore struct {
	fakeStore
	calls chan heldCall
}

type heldCall struct {
	tenant   uuid.UUID
	ops      []string
	together bool
	response chan error
}

func newHeldStore() *heldStore { return &heldStore{calls: make(chan heldCall)} }

func (h *heldStore) KVApply(_ context.Context, tenant uuid.UUID, ops json.RawMessage) (json.RawMessage, error) {
	return h.call(tenant, ops, false)
}

func (h *heldStore) KVTogether(_ context.Context, tenant uuid.UUID, ops json.RawMessage) (json.RawMessage, error) {
	return h.call(tenant, ops, true)
}

func (h *heldStore) call(tenant uuid.UUID, ops json.RawMessage, together bool) (json.RawMessage, error) {
	var all []json.RawMessage
	if err := json.Unmarshal(ops, &all); err != nil {
		return nil, err
	}
	c := heldCall{tenant: tenant, together: together, response: make(chan error)}
	results := make([]string, len(all))
	for i, op := range all {
		c.ops = append(c.ops, string(op))
		results[i] = fmt.Sprintf(`{"key": "\"index\": 7", "index": %d, "of": %q}`, i, op)
	}
	h.calls <- c
	return json.RawMessage("[" + strings.Join(results, ", ") + "]"), <-c.response
}

func op(kind string, key int) string {
	return fmt.Sprintf(`{"op":%q,"ns":"n","key":"k%d","value":1,"delta":1,"forever":true}`, kind, key)
}

// clients runs concurrent clients of a service, each of which makes one call.
type clients struct {
	t         *testing.T
	service   *kv.Service
	responses sync.Map // maps an operation to its response, a string or an error
	all       sync.WaitGroup
}

// send starts a client and returns once it is blocked.
func (c *clients) send(of uuid.UUID, operation string) {
	c.all.Go(func() {
		a, err := c.service.Apply(c.t.Context(), of, json.RawMessage("[ "+operation+" ]"))
		if err != nil {
			c.responses.Store(operation, err)
			return
		}
		c.responses.Store(operation, string(a.Results))
	})
	synctest.Wait()
}

// requireResult checks that an operation got the same response as if it had run alone.
func (c *clients) requireResult(operation string) {
	c.t.Helper()
	got, _ := c.responses.Load(operation)
	require.Equal(c.t, fmt.Sprintf(`[{"key": "\"index\": 7", "index": 0, "of": %q}]`, operation), got)
}

func TestOperationsThatWaitShareTheNextCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHeldStore()
		c := &clients{t: t, service: withCalls(t, 1, h)}
		other := uuid.New()
		c.send(tenant, op("incr", 0))
		first := <-h.calls
		require.False(t, first.together, "an idle fuser starts the operation at once")
		for _, o := range []string{op("incr", 1), op("get", 1), op("put", 2), op("delete", 3), op("putIfAbsent", 4)} {
			c.send(tenant, o)
		}
		c.send(other, op("get", 5))
		c.send(tenant, op("put", 1)) // a running batch already writes this key
		c.send(tenant, op("incr", 0))

		first.response <- nil
		second := <-h.calls
		require.True(t, second.together)
		require.Equal(t, []string{op("incr", 1), op("get", 1), op("put", 2), op("delete", 3), op("putIfAbsent", 4), op("incr", 0)}, second.ops)
		second.response <- nil
		third := <-h.calls
		require.Equal(t, []string{op("get", 5)}, third.ops, "tenants share no call")
		require.Equal(t, other, third.tenant)
		third.response <- nil
		fourth := <-h.calls
		require.Equal(t, []string{op("put", 1)}, fourth.ops)
		fourth.response <- nil
		c.all.Wait()
		for _, o := range append(second.ops, third.ops[0], fourth.ops[0]) {
			c.requireResult(o)
		}
	})
}

// Writes of a hot key run one batch at a time and do not delay other keys.
func TestKeyIsWrittenByOneBatchAtATime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHeldStore()
		c := &clients{t: t, service: withCalls(t, 2, h)}
		c.send(tenant, op("incr", 0))
		first := <-h.calls
		c.send(tenant, op("put", 0))
		c.send(tenant, op("get", 0))
		second := <-h.calls
		require.Equal(t, []string{op("get", 0)}, second.ops, "reads wait for no write")
		second.response <- nil
		synctest.Wait()
		select {
		case <-h.calls:
			require.Fail(t, "the key is being written")
		default:
		}
		first.response <- nil
		third := <-h.calls
		require.Equal(t, []string{op("put", 0)}, third.ops)
		third.response <- nil
		c.all.Wait()
	})
}

func TestBatchIsLimitedTo32Operations(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHeldStore()
		c := &clients{t: t, service: withCalls(t, 1, h)}
		c.send(tenant, op("get", 0))
		first := <-h.calls
		for i := range 33 {
			c.send(tenant, op("get", i+1))
		}
		first.response <- nil
		second := <-h.calls
		require.Len(t, second.ops, 32)
		second.response <- nil
		third := <-h.calls
		require.Equal(t, []string{op("get", 33)}, third.ops)
		third.response <- nil
		c.all.Wait()
	})
}

func TestBatchIsLimitedTo256KiB(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHeldStore()
		c := &clients{t: t, service: withCalls(t, 1, h)}
		large := func(key, size int) string {
			head := fmt.Sprintf(`{"op":"put","ns":"n","key":"k%d","forever":true,"value":""}`, key)
			return strings.Replace(head, `""`, `"`+strings.Repeat("v", size-len(head))+`"`, 1)
		}
		c.send(tenant, op("get", 0))
		first := <-h.calls
		for i := range 4 {
			c.send(tenant, large(i, 64<<10))
		}
		c.send(tenant, op("get", 5))
		first.response <- nil
		second := <-h.calls
		require.Len(t, second.ops, 4, "exactly 256 KiB")
		second.response <- nil
		third := <-h.calls
		require.Equal(t, []string{op("get", 5)}, third.ops)
		third.response <- nil
		c.all.Wait()
	})
}

// The error of a batch may concern only one of its operations, so each is repeated alone. A batch
// is not repeated if it may have committed, or if it could not get a connection.
func TestRejectedBatchIsRepeatedOneByOne(t *testing.T) {
	t.Parallel()
	for name, of := range map[string]struct {
		err    error
		alone  bool
		reason string
	}{
		"rejected":      {&store.KVRequestError{Reason: "kv_bad_key"}, true, ""},
		"a lock":        {fmt.Errorf("apply: %w", &pgconn.PgError{Code: "55P03"}), true, ""},
		"a timeout":     {fmt.Errorf("apply: %w", &pgconn.PgError{Code: "57014"}), true, ""},
		"no connection": {errExhausted, false, "kv_pool_exhausted"},
		"lost":          {errors.New("connection reset"), false, "connection"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				h := newHeldStore()
				c := &clients{t: t, service: withCalls(t, 1, h)}
				c.send(tenant, op("get", 0))
				first := <-h.calls
				c.send(tenant, op("incr", 1))
				c.send(tenant, op("incr", 2))
				first.response <- nil
				(<-h.calls).response <- of.err
				if of.alone {
					for range 2 {
						again := <-h.calls
						require.False(t, again.together)
						require.Len(t, again.ops, 1)
						again.response <- nil
					}
				}
				c.all.Wait()
				for _, o := range []string{op("incr", 1), op("incr", 2)} {
					if of.alone {
						c.requireResult(o)
						continue
					}
					got, _ := c.responses.Load(o)
					require.ErrorContains(t, got.(error), of.reason)
				}
			})
		})
	}
}

func TestOnlySimpleSingleKeyCallsAreBatched(t *testing.T) {
	t.Parallel()
	for name, ops := range map[string]string{
		"several operations": op("get", 1) + "," + op("get", 2),
		"a required write":   `{"op":"put","ns":"n","key":"k","value":1,"forever":true,"required":true}`,
		"many keys":          `{"op":"getMany","ns":"n","keys":["k"]}`,
		"a prefix":           `{"op":"getPrefix","ns":"n","prefix":"k"}`,
		"without a key":      `{"op":"get","ns":"n"}`,
		"unknown":            `{"op":"take","ns":"n","key":"k"}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				h := newHeldStore()
				c := &clients{t: t, service: withCalls(t, 1, h)}
				c.send(tenant, op("get", 0))
				first := <-h.calls
				c.send(tenant, ops)
				own := <-h.calls // starts although the concurrency limit is reached
				require.False(t, own.together)
				own.response <- nil
				first.response <- nil
				c.all.Wait()
			})
		})
	}
}

// A batch that waits for a row lock does not block operations on other rows.
func TestStuckBatchDoesNotCountAsRunning(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHeldStore()
		c := &clients{t: t, service: withCalls(t, 1, h)}
		c.send(tenant, op("incr", 0))
		stuck := <-h.calls
		c.send(tenant, op("incr", 0))
		c.send(tenant, op("incr", 1))
		time.Sleep(100*time.Millisecond - time.Nanosecond)
		synctest.Wait()
		select {
		case <-h.calls:
			require.Fail(t, "one batch is running")
		default:
		}
		time.Sleep(time.Nanosecond)
		second := <-h.calls
		require.Equal(t, []string{op("incr", 1)}, second.ops)
		second.response <- nil
		stuck.response <- nil
		third := <-h.calls
		require.Equal(t, []string{op("incr", 0)}, third.ops)
		third.response <- nil
		c.all.Wait()
	})
}

func TestOperationWaitsAtMostASecondForABatch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHeldStore()
		c := &clients{t: t, service: withCalls(t, 1, h)}
		c.send(tenant, op("incr", 0))
		first := <-h.calls
		c.send(tenant, op("incr", 0))
		time.Sleep(time.Second - time.Nanosecond)
		synctest.Wait()
		select {
		case <-h.calls:
			require.Fail(t, "the key is being written")
		default:
		}
		time.Sleep(time.Nanosecond)
		alone := <-h.calls // the database decides whether it waits for the row or fails
		require.False(t, alone.together)
		first.response <- nil
		alone.response <- nil
		c.all.Wait()
	})
}

// This test uses PostgreSQL. However the operations are batched, each caller gets the response that
// it would have got alone, and every increment is applied exactly once.
func TestConcurrentCallersGetTheirOwnResults(t *testing.T) {
	t.Parallel()
	const callers, rounds = 24, 40
	db := pgtest.New(t)
	st := kv.Database{DB: db}
	s := withCalls(t, 2, st)
	var wg sync.WaitGroup
	var applied atomic.Int64
	for c := range callers {
		wg.Go(func() {
			for i := range rounds {
				switch (c + i) % 4 {
				case 0: // an invalid operation must not fail the others
					_, err := s.Apply(t.Context(), tenant, json.RawMessage(`[{"op":"get","ns":"Not A Namespace","key":"k"}]`))
					if err == nil || !strings.Contains(err.Error(), "kv_bad_namespace") {
						t.Errorf("got %v", err)
					}
				case 1:
					key := fmt.Sprintf("own-%d", c)
					a, err := s.Apply(t.Context(), tenant, json.RawMessage(`[{"op":"put","ns":"n","key":"`+key+`","value":`+fmt.Sprint(i)+`,"forever":true}]`))
					if err != nil || !bytes.Contains(a.Results, []byte(`"index": 0`)) || !bytes.Contains(a.Results, []byte(key)) {
						t.Errorf("got %s, %v", a.Results, err)
					}
				default:
					a, err := s.Apply(t.Context(), tenant, json.RawMessage(`[{"op":"incr","ns":"n","key":"hot","delta":1,"forever":true}]`))
					if err != nil || !bytes.Contains(a.Results, []byte(`"applied": true`)) {
						t.Errorf("got %s, %v", a.Results, err)
						continue
					}
					applied.Add(1)
				}
			}
		})
	}
	wg.Wait()
	a, err := s.Apply(t.Context(), tenant, json.RawMessage(`[{"op":"get","ns":"n","key":"hot"}]`))
	require.NoError(t, err)
	require.Contains(t, string(a.Results), fmt.Sprintf(`"value": %d`, applied.Load()))
}

// A row that stays locked for a long time delays only the operations on that row.
func TestLockedKeyDoesNotDelayOtherKeys(t *testing.T) {
	t.Parallel()
	cfg := pgtest.NewConfig(t)
	other := open(t, cfg)
	s := withCalls(t, 1, kv.Database{DB: open(t, cfg)})
	incr := func(key int) string { return op("incr", key) }
	require.Empty(t, apply(t, s, incr(0)))
	var held sync.WaitGroup
	require.NoError(t, other.Do(t.Context(), "hold the row", func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, `SELECT FROM queen.kv WHERE key = 'k0' FOR UPDATE`)
			require.NoError(t, err)
			var free sync.WaitGroup
			for i := range 20 {
				held.Go(func() { _, _ = s.Apply(t.Context(), tenant, json.RawMessage("["+incr(0)+"]")) })
				free.Go(func() {
					if _, err := s.Apply(t.Context(), tenant, json.RawMessage("["+incr(i+1)+"]")); err != nil {
						t.Errorf("got %v", err)
					}
				})
			}
			free.Wait() // the row is still locked
			return nil
		})
	}))
	held.Wait()
	a, err := s.Apply(t.Context(), tenant, json.RawMessage(`[{"op":"get","ns":"n","key":"k0"}]`))
	require.NoError(t, err)
	require.Contains(t, string(a.Results), `"value": 21`)
}

func TestASharedCallIsLinkedWithItsRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, rec := newHeldStore(), telemetrytest.New(t)
		c := &clients{t: t, service: withCalls(t, 1, h)}
		sendAs := func(ctx context.Context, operation string) {
			c.all.Go(func() { _, _ = c.service.Apply(ctx, tenant, json.RawMessage("["+operation+"]")) })
			synctest.Wait()
		}
		c.send(tenant, op("get", 0))
		first := <-h.calls
		c.send(tenant, op("get", 1)) // starts the first batch and is not sampled
		one, a := rec.Request("one")
		two, b := rec.Request("two")
		sendAs(one, op("get", 2))
		sendAs(two, op("get", 3))
		first.response <- nil
		second := <-h.calls
		require.Len(t, second.ops, 3)
		second.response <- nil
		c.all.Wait()
		batch := rec.Only("keys flight")
		rec.RequireShared(batch, a, b)
		require.Contains(t, batch.Attributes(), attribute.Int("queen.operations", 3))
	})
}
