package kv

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// Store runs key/value operations. It has its own connection pool.
type Store interface {
	KVApply(ctx context.Context, tenant uuid.UUID, ops json.RawMessage) (json.RawMessage, error)
	KVTogether(ctx context.Context, tenant uuid.UUID, ops json.RawMessage) (json.RawMessage, error)
	KVList(ctx context.Context, tenant uuid.UUID, p Page) (json.RawMessage, error)
	KVNamespaces(ctx context.Context, scope sqlcall.Scope) (json.RawMessage, error)
}

// Gate applies switches, quotas and rate limits. limits.Quotas implements it.
type Gate interface {
	KV(tenant uuid.UUID, d limits.KVDemand) (*limits.Charge, error)
	KVPoolRejected(reads, writes bool)
}

// Deps are the dependencies of a Service.
type Deps struct {
	Store Store
	Gate  Gate
	Meter metric.Meter
}

// Service runs key/value operations outside transactions. It is safe for concurrent use.
type Service struct {
	cfg     config.KV
	store   Store
	gate    Gate
	shed    shed
	fuser   *fuser
	metrics *metrics
}

// maxCalls limits the concurrent calls for single operations, which use half of the pool. Further operations wait and share
// the next call. That is cheaper, but with fewer than a dozen calls it gains little more, and operations wait longer.
const maxCalls = 12

// New returns a Service for a store with some connections, at least 2.
func New(cfg config.KV, connections int, deps Deps) *Service {
	s := &Service{cfg: cfg, store: deps.Store, gate: deps.Gate, fuser: newFuser(deps.Store, min(connections/2, maxCalls))}
	s.metrics = newMetrics(deps.Meter, &s.shed, s.fuser.coalesced.Load)
	return s
}

// Outcome is the outcome of a call. It holds either the results in request order, or the required
// write that failed and rolled the call back.
type Outcome struct {
	Results json.RawMessage // a JSON array
	Lost    *Lost
}

// noResults is the response to an empty array of operations.
const noResults = `[]`

// Apply runs the operations of one tenant atomically. The error is a *wire.RejectionError.
func (s *Service) Apply(ctx context.Context, tenant uuid.UUID, ops json.RawMessage) (Outcome, error) {
	in, err := inspect(ops, s.cfg.KVLimits)
	if err != nil {
		return Outcome{}, err
	}
	d := in.Demand
	if in.kinds[getPrefix] > 0 && s.cfg.PrefixLimit < pageMax {
		ops = clampPages(ops, s.cfg.PrefixLimit)
	}
	charge, err := s.gate.KV(tenant, d.Quota(false))
	if err != nil {
		return Outcome{}, err
	}
	if d.Ops == 0 {
		return Outcome{Results: json.RawMessage(noResults)}, nil
	}
	if d.Writes > 0 && s.shed.on() && *s.shed.tenant.Load() == tenant {
		charge.Refund()
		s.gate.KVPoolRejected(d.Reads > 0, true)
		return Outcome{}, paused()
	}
	began := time.Now()
	// A client that disconnects does not cancel the call, because that would close the connection.
	results, err := s.call(context.WithoutCancel(ctx), tenant, ops, &in)
	response, err := s.settle(tenant, d, results, err)
	if err != nil || response.Lost != nil {
		s.refund(charge, err)
	}
	s.metrics.done(in.kinds, outcomeOf(response, err), time.Since(began))
	s.metrics.moved(len(ops), len(response.Results))
	return response, err
}

// CountTransactionOps counts operations that were committed as part of a transaction.
func (s *Service) CountTransactionOps(ops int) {
	s.metrics.inTransaction.Add(context.Background(), int64(ops))
}

// call sends the operations to the database, in a batch if they are a single operation on one key.
func (s *Service) call(ctx context.Context, tenant uuid.UUID, ops json.RawMessage, in *inspection) (json.RawMessage, error) {
	if one, ok := in.single(); ok {
		return s.fuser.do(ctx, tenant, ops, one)
	}
	return s.store.KVApply(ctx, tenant, ops)
}

// refund returns the quota charge, unless the call may have committed.
func (s *Service) refund(c *limits.Charge, err error) {
	var r *wire.RejectionError
	if errors.As(err, &r) && failed(r) && sqlcall.Ambiguous(r.Cause) {
		return
	}
	c.Refund()
}

// settle converts the store's response to an Outcome or an API error.
func (s *Service) settle(tenant uuid.UUID, d Demand, results json.RawMessage, err error) (Outcome, error) {
	s.pool(tenant, d, err)
	var lost *store.KVPreconditionError
	switch {
	case errors.As(err, &lost):
		return Outcome{Lost: &Lost{Known: lost.Known, Index: lost.Index, Reason: lost.Reason, Version: lost.Version, Value: lost.Value}}, nil
	case err != nil:
		return Outcome{}, rejection(err)
	case len(results) == 0 || string(results) == "null":
		return Outcome{}, misread("kv_result_missing", "the database returned no result")
	case results[0] != '[':
		return Outcome{}, misread("kv_result_unreadable", "the database returned a result that is not an array")
	}
	return Outcome{Results: results}, nil
}

// List returns one page of a namespace for the console. It counts as one read.
func (s *Service) List(ctx context.Context, tenant uuid.UUID, p Page) (json.RawMessage, error) {
	if p.Limit > s.cfg.PrefixLimit || p.Limit == 0 && s.cfg.PrefixLimit < pageDefault {
		p.Limit = s.cfg.PrefixLimit
	}
	if p.Contains != "" {
		return s.console(tenant, func() (json.RawMessage, error) { return s.search(ctx, tenant, p) })
	}
	return s.console(tenant, func() (json.RawMessage, error) { return s.store.KVList(ctx, tenant, p) })
}

// Namespaces returns the namespaces of a tenant. It counts as one read.
func (s *Service) Namespaces(ctx context.Context, scope sqlcall.Scope) (json.RawMessage, error) {
	return s.console(scope.Tenant, func() (json.RawMessage, error) { return s.store.KVNamespaces(ctx, scope) })
}

func (s *Service) console(tenant uuid.UUID, read func() (json.RawMessage, error)) (json.RawMessage, error) {
	d := Demand{Ops: 1, Reads: 1}
	if _, err := s.gate.KV(tenant, d.Quota(false)); err != nil {
		return nil, err
	}
	out, err := read()
	s.pool(tenant, d, err)
	switch {
	case err != nil:
		return nil, rejection(err)
	case len(out) == 0 || string(out) == "null":
		return nil, misread("kv_result_missing", "the database returned no result")
	}
	return out, nil
}

// shedAfter is how many calls in a row must find the pool exhausted. A single one says little about the load.
const shedAfter = 5

// shedFor is how long writes are rejected after the last call that found the pool exhausted. It
// lets writes resume even if no read arrives to show that the pool has recovered.
const shedFor = time.Second

// shed rejects the writes of a tenant whose share of the pool is exhausted. It stops as soon as any call gets a connection,
// or after shedFor. If the next write finds the pool exhausted again, it resumes immediately.
type shed struct {
	rejected atomic.Int64              // consecutive calls that found the pool exhausted
	last     atomic.Int64              // time of the last such call, in Unix nanoseconds
	tenant   atomic.Pointer[uuid.UUID] // of that call
}

func (s *shed) on() bool {
	return s.rejected.Load() >= shedAfter && time.Since(time.Unix(0, s.last.Load())) < shedFor
}

// noConnection records a call that found the pool exhausted.
func (s *shed) noConnection(tenant uuid.UUID) {
	s.tenant.Store(&tenant)
	s.last.Store(time.Now().UnixNano())
	s.rejected.Add(1)
}

// connected records a call that got a connection, whatever its outcome.
func (s *shed) connected() {
	if s.rejected.Load() != 0 {
		s.rejected.Store(0)
	}
}

// pool records whether a call got a connection.
func (s *Service) pool(tenant uuid.UUID, d Demand, err error) {
	switch {
	case errors.Is(err, pgdb.ErrExhausted):
		s.shed.noConnection(tenant)
		s.gate.KVPoolRejected(d.Reads > 0, d.Writes > 0)
	case !errors.Is(err, pgdb.ErrPool):
		s.shed.connected()
	}
}

// clampPages lowers the page size of every getPrefix to at most limit. The operations must have passed inspection.
func clampPages(ops json.RawMessage, limit int) json.RawMessage {
	var elements []json.RawMessage
	if json.Unmarshal(ops, &elements) != nil {
		return ops
	}
	// What was just decoded can be encoded again.
	for i, op := range elements {
		var members map[string]json.RawMessage
		if pageOver(op, limit) && json.Unmarshal(op, &members) == nil {
			members["limit"] = strconv.AppendInt(nil, int64(limit), 10)
			elements[i], _ = wire.Marshal(members)
		}
	}
	ops, _ = wire.Marshal(elements)
	return ops
}

// pageOver reports whether op is a getPrefix whose page size exceeds limit.
func pageOver(op json.RawMessage, limit int) bool {
	var page struct {
		Op    string          `json:"op"`
		Limit json.RawMessage `json:"limit"`
	}
	if jsontext.Value(op).Kind() != '{' || json.Unmarshal(op, &page) != nil || page.Op != "getPrefix" {
		return false
	}
	requested := float64(pageDefault)
	if page.Limit != nil {
		var err error
		if requested, err = strconv.ParseFloat(string(page.Limit), 64); err != nil {
			return false // null, or a value that the database rejects
		}
	}
	return requested > float64(limit)
}
