package webhooks

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/wire"
)

const (
	// maxTestTimeoutMs ends a test delivery before its client or a proxy gives up.
	maxTestTimeoutMs = 20_000
	// These limit the test deliveries that one broker has under way.
	maxTestsPerTenant = 8
	maxTestsPerBroker = 64
)

// ErrTooManyTests rejects a test delivery until another one has ended.
var ErrTooManyTests = &entry.Error{Kind: entry.KindTooMany, Text: fmt.Sprintf("too many test deliveries are under way; a broker allows %d for each tenant and %d in all",
	maxTestsPerTenant, maxTestsPerBroker)}

// TestResult is the outcome of a test delivery.
type TestResult struct {
	Delivered  bool      `json:"delivered"`
	Status     *int      `json:"status"`
	Error      *string   `json:"error"`
	Response   string    `json:"response,omitempty"`
	DurationMs int64     `json:"durationMs"`
	ID         uuid.UUID `json:"id"`
}

// Test sends one signed request from this broker. It changes no state, and the webhook's limits do not apply.
func (a *Admin) Test(ctx context.Context, call *entry.Call, queue, group string) (TestResult, error) {
	key, err := enterWebhook(call, entry.TestWebhook, queue, group)
	if err != nil {
		return TestResult{}, err
	}
	e, err := a.endpointToTest(ctx, key)
	if err != nil {
		return TestResult{}, err
	}
	if !a.tests.acquire(key.Tenant) {
		return TestResult{}, ErrTooManyTests
	}
	defer a.tests.release(key.Tenant)
	id := uuid.New()
	sent := a.deps.Sender.send(ctx, e, &delivery{
		id: id, partition: wire.DefaultPartition, transactionID: id.String(), attempt: 1, payload: []byte(`{"type":"queen.test"}`), test: true,
	})
	out := TestResult{Delivered: sent.outcome == outcomeSuccess, Response: sent.response, DurationMs: sent.elapsed.Milliseconds(), ID: id}
	if sent.status != 0 {
		out.Status = &sent.status
	}
	if !out.Delivered {
		out.Error = &sent.failure
	}
	return out, nil
}

func (a *Admin) endpointToTest(ctx context.Context, key Key) (*endpoint, error) {
	if !a.Enabled() {
		return nil, ErrDisabled
	}
	var stored *Webhook
	_, err := a.deps.Gate.Slots.Read(ctx, "webhook read", entry.ErrProcedure, func(ctx context.Context) (_ json.RawMessage, err error) {
		stored, err = a.deps.database().WebhookDefinition(ctx, key)
		return nil, err
	})
	switch {
	case err != nil:
		return nil, err
	case stored == nil:
		return nil, errNoWebhook
	}
	e, err := newEndpoint(stored, a.deps.Keys)
	if err != nil {
		return nil, err
	}
	e.TimeoutMs = min(e.TimeoutMs, maxTestTimeoutMs)
	return e, nil
}

// testSlots counts the test deliveries that are under way. Its zero value is ready for use.
type testSlots struct {
	mu       sync.Mutex // protects the counts
	total    int
	byTenant map[uuid.UUID]int
}

func (s *testSlots) acquire(tenant uuid.UUID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.total == maxTestsPerBroker || s.byTenant[tenant] == maxTestsPerTenant {
		return false
	}
	if s.byTenant == nil {
		s.byTenant = map[uuid.UUID]int{}
	}
	s.total++
	s.byTenant[tenant]++
	return true
}

func (s *testSlots) release(tenant uuid.UUID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total--
	if s.byTenant[tenant]--; s.byTenant[tenant] == 0 {
		delete(s.byTenant, tenant)
	}
}
