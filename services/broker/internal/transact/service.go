package transact

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/timers"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// The errors of Run, in addition to *wire.Error and *wire.RejectionError.
var (
	// ErrOverloaded rejects a request before it has changed anything.
	ErrOverloaded = limits.ErrOverloaded
	// ErrUnknown means that the database's response was lost or unreadable. The transaction has
	// either committed as a whole or not at all.
	ErrUnknown = &entry.Error{Kind: entry.KindOutcomeUnknown, Text: "outcome of the transaction is unknown"}
	// ErrFailed means that the transaction was rolled back for a reason other than its content.
	ErrFailed = &entry.Error{Kind: entry.KindCallFailed, Text: "transaction failed", NoEffect: true}
)

// Time limits of one transaction.
const (
	// DeadlineDefault is the default of Config.Deadline.
	DeadlineDefault = 10 * time.Second
	// deadLetterTimeout is how long storing the dead letters of a committed transaction is retried.
	// After that they are left to the next pop.
	deadLetterTimeout = 3 * time.Second
)

// Store is the part of the store that transactions need.
type Store interface {
	Transaction(ctx context.Context, t store.Transaction) (store.TransactionResult, error)
}

// Announcer is notified of committed messages and timers, and of ended leases.
type Announcer interface {
	settle.Announcer
	Wake(tenant uuid.UUID, queue, partition string)
	TimerDue(at time.Time, in time.Duration)
}

// Config holds the settings of a Service.
type Config struct {
	// Deadline is how long a request retries (default 10 s).
	Deadline time.Duration
	KV       config.KVLimits
}

// Deps are the dependencies of a Service.
type Deps struct {
	Store       Store
	Packer      *segment.Packer
	Settings    *queues.Settings     // nil disables encryption
	Late        *settle.LateResolver // if nil, only the registry can resolve messages older than the sidecar
	DeadLetters *settle.Filer
	// KeepFailed is settle.Service.KeepFailed. It may be nil.
	KeepFailed func(ctx context.Context, tenant uuid.UUID, acks []wire.AckItem) (bool, error)
	Admission  *limits.Admission
	Announcer  Announcer
	Registry   *settle.Registry // nil disables the registry
	Dedup      *dedup.Cache
	Backlog    *queues.Backlog // nil disables maxSize
	IDs        *produce.IDs
	Counters   *collector.Counters // nil disables counting
	Partitions *queues.Partitions  // maps partitions to queues for Counters
	// Quota keeps the charges of a transaction only if it has committed, or may have.
	Quota  *limits.Quotas
	Timers *timers.Edge
	// CountKVOps is called with the number of key operations that a transaction committed. It may
	// be nil.
	CountKVOps func(ops int)
	Meter      metric.Meter
	Logger     *slog.Logger
}

// Service runs transactions. It is safe for concurrent use.
type Service struct {
	Deps
	deadline time.Duration
	limits   config.KVLimits
	metrics  *metrics
	// failures limits the log rate during an outage. The metrics count every failure.
	failures rate.Sometimes
}

// New builds a Service.
func New(cfg Config, deps Deps) *Service {
	return &Service{
		Deps: deps, deadline: cmp.Or(cfg.Deadline, DeadlineDefault), limits: cfg.KV, metrics: newMetrics(deps.Meter),
		failures: rate.Sometimes{Interval: time.Second},
	}
}

// Run executes one transaction atomically. A rejection by the database is reported in the response,
// not as an error. The error is ErrOverloaded, ErrUnknown, ErrFailed, a suspension, the context's error, a
// *wire.Error, or a *wire.RejectionError from a switch, quota, rate limit or full queue. Once the request
// is admitted, a client that disconnects does not interrupt it.
func (s *Service) Run(ctx context.Context, tenant uuid.UUID, producerSub string, req wire.TxRequest) (wire.TxResponse, error) {
	resp, err := s.run(ctx, tenant, producerSub, req)
	s.metrics.record(ctx, resp, err)
	if errors.Is(err, ErrUnknown) || errors.Is(err, ErrFailed) || resp.Reason == wire.ReasonDBError {
		s.Counters.DatabaseFailed()
	}
	return resp, err
}

func (s *Service) run(ctx context.Context, tenant uuid.UUID, producerSub string, req wire.TxRequest) (wire.TxResponse, error) {
	r, err := s.prepareKVTimers(tenant, &req)
	if err != nil {
		return s.decline(err)
	}
	resp, err := s.execute(ctx, tenant, producerSub, req, r)
	r.settle(resp, err)
	if err == nil && !resp.Success && resp.Reason != wire.ReasonDBError && s.KeepFailed != nil {
		// No delivery follows for a message that a later ack has passed.
		stored, err := s.KeepFailed(ctx, tenant, acksOf(&req, resp.Reason))
		if err != nil {
			return wire.TxResponse{}, fmt.Errorf("%w: %w", ErrFailed, err)
		}
		if stored {
			resp.Reason, resp.Error, resp.Lost = wire.ReasonAckRejected, "QTXN ack failed: "+settle.TextOvertaken+rolledBack, nil
			resp.Code = wire.CodeLeaseLost
		}
	}
	return resp, err
}

// acksOf returns the acks of a transaction that was rolled back. If it had output that no earlier delivery has stored,
// the work on its messages has failed. Those without a lease id get the required one, if there is only one.
func acksOf(req *wire.TxRequest, reason string) (acks []wire.AckItem) {
	output := reason != wire.ReasonDuplicate &&
		(req.HasRiders() || slices.ContainsFunc(req.Ops, func(op wire.TxOp) bool { return op.Kind == wire.TxPush }))
	for _, op := range req.Ops {
		if op.Kind != wire.TxAck {
			continue
		}
		if op.Ack.LeaseID == "" && len(req.RequiredLeases) == 1 {
			op.Ack.LeaseID = req.RequiredLeases[0]
		}
		if output && op.Ack.Status == wire.AckCompleted {
			op.Ack.Status, op.Ack.Error = wire.AckFailed, "Its transaction was rolled back, because the ack of a later message came first"
		}
		acks = append(acks, op.Ack)
	}
	return acks
}

// execute plans a transaction, takes an admission slot and commits it.
func (s *Service) execute(ctx context.Context, tenant uuid.UUID, producerSub string, req wire.TxRequest, r *kvTimerOps) (wire.TxResponse, error) {
	preparing := s.Admission.Admitting(ctx, limits.ClassTransaction)
	t, err := s.plan(preparing, tenant, producerSub, req, r)
	if err != nil {
		return wire.TxResponse{}, err
	}
	if t.rejection != "" {
		resp := t.rejected(wire.ReasonAckRejected, t.rejection)
		resp.Code = wire.CodeInvalidPartitionID
		return resp, nil
	}
	acked := make([]uuid.UUID, len(t.tx.Acks))
	for i := range acked {
		acked[i] = t.tx.Acks[i].PartitionID
	}
	if err := t.pushes.Admit(preparing, acked...); err != nil {
		return wire.TxResponse{}, err
	}
	if err := t.pack(preparing, false); err != nil {
		return s.decline(err)
	}
	if err := t.pushes.SetWatermarks(ctx); err != nil {
		return wire.TxResponse{}, err
	}
	var resp wire.TxResponse
	err = dbcall.WhileLocked(ctx, t.until, func(cursorWait time.Duration) error {
		release, err := s.Admission.Acquire(ctx, limits.ClassTransaction)
		if err != nil {
			return err
		}
		defer release()
		t.tx.CursorWait = cursorWait
		t.byHash() // an earlier attempt has put its batches back
		t.takeFullBatches()
		resp, err = t.commit(context.WithoutCancel(ctx))
		return err
	})
	return resp, err
}

// commit submits the transaction and does the work that follows a commit. It submits again if
// full-batch acks must be retried by hash, or if the database needs the ids of old messages.
func (t *request) commit(ctx context.Context) (wire.TxResponse, error) {
	out, err := t.submit(ctx)
	for ackRejected(err) && t.byHash() || out.Purged != nil {
		if err := t.readOldIDs(ctx, out.Purged); err != nil {
			t.putBack()
			return wire.TxResponse{}, fmt.Errorf("%w: %w", ErrFailed, err)
		}
		out, err = t.submit(ctx)
	}
	if t.unpackable != nil {
		t.putBack()
		return t.decline(t.unpackable)
	}
	if err != nil {
		return t.failed(ctx, err)
	}
	t.Admission.Commit()
	t.pushes.Remember(out.Pushes)
	t.metrics.countKVTimers(ctx, t.kvTimers)
	if t.kvTimers != nil && t.CountKVOps != nil {
		t.CountKVOps(t.kvTimers.keys.Ops)
	}
	t.complete(ctx, &out)
	t.count(&out)
	return t.committed(&out)
}

// readOldIDs adds to the acks the ids of old messages that the database requested. The database
// requests them again only if a purge or a new lease intervenes.
func (t *request) readOldIDs(ctx context.Context, purged []store.OffsetRange) (err error) {
	t.tx.Acks = slices.Clone(t.tx.Acks) // a slice that was passed to the store must not change
	var acks []*store.TxAck
	var wanted []settle.PurgedIDs
	for i, span := range purged {
		if a := &t.tx.Acks[i]; !span.Empty() {
			acks, wanted = append(acks, a), append(wanted, settle.PurgedIDs{Lease: leaseOf(a), Offsets: span})
		}
	}
	t.Late.Read(ctx, t.until, wanted, func(i int, ids *store.OldIDs, failure error) {
		acks[i].Old, err = ids, cmp.Or(err, failure)
	})
	return err
}

func ackRejected(err error) bool {
	var rejected *store.TxRejectedError
	return errors.As(err, &rejected) && rejected.Reason == store.TxReasonAckRejected
}

// failed builds the response for a transaction that did not commit or whose outcome is unknown.
func (t *request) failed(ctx context.Context, err error) (wire.TxResponse, error) {
	var rejected *store.TxRejectedError
	var lost *store.KVPreconditionError
	text, fromServer := dbcall.ServerText(err)
	var resp wire.TxResponse
	switch {
	case errors.As(err, &lost):
		resp = t.lost(lost)
	case errors.As(err, &rejected):
		resp = t.rejected(rejected.Reason, rejected.Text)
		resp.Code = rejected.Code
	case errors.Is(err, ErrOverloaded), sqlcall.Suspended(err):
		t.putBack()
		return resp, err
	case dbcall.Definite(err):
		t.putBack()
		return resp, fmt.Errorf("%w: %w", ErrFailed, err)
	case fromServer && !sqlcall.Ambiguous(err):
		resp = t.rejected(wire.ReasonDBError, text)
	default: // the response was lost or is unreadable
		return resp, fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	if resp.Reason == wire.ReasonDBError {
		t.logFailure(ctx, err)
	}
	t.putBack()
	return resp, nil
}

// logFailure logs an unexpected database error. The client receives it as a result, so the
// operator would otherwise not see it. Only the first partition is logged.
func (t *request) logFailure(ctx context.Context, err error) {
	t.failures.Do(func() {
		attrs := []slog.Attr{slog.String(logging.KeyTenant, t.tx.Tenant.String()), slog.Int(logging.KeyCount, len(t.req.Ops))}
		if i := slices.IndexFunc(t.req.Ops, func(op wire.TxOp) bool { return op.Kind == wire.TxPush }); i >= 0 {
			push := &t.req.Ops[i].Push
			attrs = append(attrs, slog.String(logging.KeyQueue, push.Queue), slog.String(logging.KeyPartition, push.Partition))
		}
		t.Logger.LogAttrs(ctx, slog.LevelError, "transaction failed", append(attrs, logging.Err(err))...)
	})
}

// submit calls the database, and retries errors after which nothing was written.
func (t *request) submit(ctx context.Context) (out store.TransactionResult, err error) {
	var last error
	err = dbcall.Retry(ctx, t.until, func(ctx context.Context) error {
		if sqlcall.MustEncrypt(last) {
			if t.unpackable = t.pack(ctx, true); t.unpackable != nil {
				return nil //nolint:nilerr // ends the retries; the caller reports the error
			}
		}
		pushes, err := t.pushes.Submit(ctx)
		if err != nil {
			return err
		}
		t.tx.Pushes = pushes
		if t.kvTimers != nil {
			t.kvTimers.began = time.Now()
		}
		out, last = t.Store.Transaction(t.pushes.Context(ctx), t.tx)
		return last
	})
	return out, err
}

// digestsOf returns the digests of a transaction's body, if only those can show a repeat: the acks have no
// offsets, so a repeat could be taken for later messages with the same ids. A transaction that has nothing
// but acks is meant to settle those, as a plain ack is.
func digestsOf(req *wire.TxRequest, body []byte, keys *entry.DigestKeys) []byte {
	has := func(kind wire.TxKind) bool {
		return slices.ContainsFunc(req.Ops, func(op wire.TxOp) bool { return op.Kind == kind })
	}
	exact := slices.ContainsFunc(req.Ops, func(op wire.TxOp) bool { return op.Ack.HasOffset })
	if exact || !has(wire.TxAck) || !has(wire.TxPush) && !req.HasRiders() {
		return nil
	}
	return keys.Digests(body)
}
