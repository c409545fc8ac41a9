package transact

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/kv"
	"github.com/queenmq/queen/services/broker/internal/features/timers"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// kvTimerOps are the key and timer operations of a transaction.
type kvTimerOps struct {
	kv      json.RawMessage
	keys    kv.Demand
	timers  timers.Prepared
	charges []*limits.Charge
	began   time.Time // start of the last submission
}

// soonest returns the time until the first timer is due. Delays count from the start of the
// database transaction, which was after began, so the result errs early.
func (r *kvTimerOps) soonest() time.Duration { return max(r.timers.Soonest-time.Since(r.began), 0) }

// prepareKVTimers validates the key and timer operations of a request and charges the tenant for
// them. It returns nil if there are none. Validation comes first, so that a request that can never
// succeed gets the same error whatever the switches are.
func (s *Service) prepareKVTimers(tenant uuid.UUID, req *wire.TxRequest) (*kvTimerOps, error) {
	if !req.HasRiders() {
		return nil, nil //nolint:nilnil // most transactions have none
	}
	r := &kvTimerOps{kv: req.KV}
	var err error
	if r.kv != nil {
		if r.keys, err = kv.Inspect(r.kv, s.limits, true); err != nil {
			return nil, err
		}
	}
	if req.Timers != nil {
		if r.timers, err = s.Timers.Prepare(tenant, req.Timers, true); err != nil {
			return nil, err
		}
	}
	if err := s.charge(tenant, r); err != nil {
		r.refund()
		return nil, err
	}
	return r, nil
}

func (s *Service) charge(tenant uuid.UUID, r *kvTimerOps) error {
	if r.kv != nil {
		c, err := s.Quota.KV(tenant, r.keys.Quota(true))
		if err != nil {
			return err
		}
		r.charges = append(r.charges, c)
	}
	if r.timers.Count > 0 {
		c, err := s.Quota.Timers(tenant, limits.TimersDemand{Schedules: r.timers.Schedules, Others: r.timers.Others, InTransaction: true})
		if err != nil {
			return err
		}
		r.charges = append(r.charges, c)
	}
	return nil
}

func (r *kvTimerOps) refund() {
	for _, c := range r.charges {
		c.Refund()
	}
}

// settle refunds the charges unless the transaction has committed, or may have.
func (r *kvTimerOps) settle(resp wire.TxResponse, err error) {
	if r != nil && !resp.Success && !errors.Is(err, ErrUnknown) {
		r.refund()
	}
}

// join adds the operations to tx.
func (r *kvTimerOps) join(tx *store.Transaction, sub string) {
	if r == nil {
		return
	}
	tx.KV = r.kv
	if r.timers.Count > 0 {
		tx.Timers, tx.ProducerSub = r.timers.Ops, sub
	}
}

// results renders the results of the operations, numbered from first.
func (r *kvTimerOps) results(first int, out *store.TransactionResult) (text []byte, err error) {
	if r == nil {
		return nil, nil
	}
	for _, part := range []struct {
		kind    string
		want    int
		results json.RawMessage
	}{{wire.RiderKV, r.keys.Ops, out.KV}, {wire.RiderTimer, r.timers.Count, out.Timers.Results}} {
		if part.want == 0 {
			continue
		}
		var n int
		text, n, err = wire.AppendRiderResults(text, part.kind, first, part.results)
		if err == nil && n != part.want {
			err = fmt.Errorf("%d results for %d operations", n, part.want)
		}
		if err != nil {
			return nil, fmt.Errorf("read the results of type %s: %w", part.kind, err)
		}
		first += n
	}
	return text, nil
}

// rolledBack is the suffix of the error texts built in this file.
const rolledBack = "; transaction rolled back"

// decline builds the response for key or timer operations that were rejected before submission. A
// value that is too large or a timer that is too far ahead gets the same final response as from the
// database. A malformed operation is a bad request, like any other malformed part of the body.
// Errors from switches, quotas and rate limits are returned unchanged.
func (s *Service) decline(err error) (wire.TxResponse, error) {
	var rejection *wire.RejectionError
	if !errors.As(err, &rejection) {
		return wire.TxResponse{}, err
	}
	text := rejection.Detail
	if rejection.Reason != "" {
		text = rejection.Reason + ": " + text
	}
	switch rejection.Code {
	case wire.CodePayloadTooLarge:
		return s.rejection(wire.ReasonTooLarge, text)
	case entry.CodeTimerHorizon:
		return s.rejection(wire.ReasonTimerHorizon, text)
	case entry.CodeKVBadRequest, entry.CodeTimersBadRequest:
		return wire.TxResponse{}, wire.Invalid("%s", text)
	}
	return wire.TxResponse{}, rejection
}

func (s *Service) rejection(reason, text string) (wire.TxResponse, error) {
	var id [1]uuid.UUID
	if err := s.IDs.Fill(id[:]); err != nil {
		return wire.TxResponse{}, err
	}
	return wire.TxResponse{TransactionID: id[0].String(), Reason: reason, Error: text + rolledBack}, nil
}

// lost builds the response for a transaction whose required write was not applied.
func (t *request) lost(p *store.KVPreconditionError) wire.TxResponse {
	ending, code := rolledBack, wire.AckCode("")
	if repeat, ok := errors.AsType[*store.TxRejectedError](p); ok {
		ending, code = "; "+repeat.Text, repeat.Code
	}
	resp := t.rejected(wire.ReasonKVPrecondition, "a required kv operation was not applied"+ending)
	resp.Code = code
	resp.Lost = &wire.TxLost{Known: p.Known, Reason: p.Reason, Version: p.Version, Value: p.Value}
	if p.Known {
		resp.Lost.Index = len(t.req.Ops) + p.Index
		resp.Error = fmt.Sprintf("required kv operation %d was not applied: %s%s", p.Index, p.Reason, ending)
	}
	return resp
}
