package timers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/internal/cron"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// clockMargin is how far the broker's clock may be ahead of the database's without costing a PUT a
// second call.
const clockMargin = time.Second

// Schedules validates, stores and reads schedules, which sweepers fire. The switch, the quota, the rate limit and
// the payload limit of timers apply to them.
type Schedules struct{ *core.Core }

// Put creates or replaces a schedule, and returns it as Get does. producerSub is the authenticated
// caller, or "". Bad input is a *wire.Error, and an exceeded limit a *wire.RejectionError.
func (s *Schedules) Put(ctx context.Context, tenant uuid.UUID, producerSub, queue, key string, in ScheduleRequest) (json.RawMessage, error) {
	w, err := s.validate(in)
	if err != nil {
		return nil, err
	}
	w.Queue, w.Key, w.ProducerSub = queue, key, producerSub

	charge, err := s.Quotas.Timers(tenant, limits.TimersDemand{Schedules: 1})
	var overQuota error
	if r, ok := errors.AsType[*wire.RejectionError](err); ok && r.Code == limits.CodeTimersQuota {
		// A tenant at its quota can still change and pause the schedules that it has.
		overQuota = err
		_, err = s.Quotas.Timers(tenant, limits.TimersDemand{Schedules: 1, ReplacesOnly: true})
	}
	if err != nil {
		return nil, err
	}
	put, err := s.write(ctx, tenant, w, overQuota == nil)
	if put.Status != ScheduleCreated && (err == nil || !sqlcall.Ambiguous(err)) {
		charge.Refund()
	}
	switch {
	case err != nil:
		return nil, err
	case put.Status == ScheduleAbsent:
		return nil, overQuota
	}
	return withPayload(put.View, in.Payload)
}

// validated is a schedule with its parsed timing. Both fields are nil for an interval.
type validated struct {
	ScheduleRecord
	expression *cron.Expression
	zone       *time.Location
}

func (s *Schedules) validate(in ScheduleRequest) (v validated, err error) {
	if limit := min(s.Config.Timers.MaxPayloadBytes, produce.MaxStagedBytes); len(in.Payload) > limit {
		return v, &wire.RejectionError{Code: wire.CodePayloadTooLarge, Detail: fmt.Sprintf("the payload has %d bytes; %d are allowed", len(in.Payload), limit)}
	}
	v.ScheduleRecord = ScheduleRecord{Partition: in.Partition, EveryMs: int64(in.EveryMs), Paused: in.Paused, Payload: in.Payload, Headers: in.Headers}
	if in.Cron == "" {
		return v, nil
	}
	if v.expression, err = cron.Parse(in.Cron); err != nil {
		return v, badMember("cron", err)
	}
	if v.zone, err = cron.Zone(in.Timezone); err != nil {
		return v, badMember("timezone", err)
	}
	v.Cron, v.Timezone = v.expression.String(), v.zone.String()
	return v, nil
}

func badMember(name string, err error) error {
	return wire.Invalid("%s: %v", name, err)
}

// write stores a schedule. It tries again if the database knows better whether the queue encrypts, or
// what time it is.
func (s *Schedules) write(ctx context.Context, tenant uuid.UUID, v validated, create bool) (SchedulePut, error) {
	from, exact := time.Now().Add(-clockMargin), false
	for {
		row := v.ScheduleRecord
		if key := s.Settings.Key(s.Admission.Admitting(ctx, limits.ClassConfigure), tenant, row.Queue, exact); key != nil {
			row.Payload, row.Sealed = key.Seal(nil, row.Payload), true
		}
		if v.expression != nil {
			row.From, row.Next = from, v.expression.Next(from, v.zone)
		}
		put, err := s.database().PutSchedule(ctx, tenant, row, create)
		switch {
		case sqlcall.MustEncrypt(err) && !exact:
			exact = true
		case err == nil && put.Status == ScheduleStale:
			from = put.Now
		default:
			return put, err
		}
	}
}

// Get returns a schedule with its payload in the clear, or nil if there is none.
func (s *Schedules) Get(ctx context.Context, tenant uuid.UUID, queue, key string) (json.RawMessage, error) {
	stored, err := s.database().GetSchedule(ctx, tenant, queue, key)
	if err != nil || stored.View == nil {
		return nil, err
	}
	if stored.Sealed {
		if stored.Payload, err = s.Keys.Open(nil, stored.Payload); err != nil {
			return nil, fmt.Errorf("decrypt the payload: %w", err)
		}
	}
	return withPayload(stored.View, stored.Payload)
}

// Delete deletes a schedule and reports whether it existed. Switches and quotas do not apply.
func (s *Schedules) Delete(ctx context.Context, tenant uuid.UUID, queue, key string) (bool, error) {
	return s.database().DeleteSchedule(ctx, tenant, queue, key)
}

// withPayload returns the members of a schedule and its payload. The database cannot add that, because it may be encrypted.
func withPayload(view, payload []byte) (json.RawMessage, error) {
	members := map[string]json.RawMessage{}
	if err := json.Unmarshal(view, &members); err != nil {
		return nil, fmt.Errorf("read the schedule: %w", err)
	}
	members["payload"] = payload
	return wire.AppendObject(nil, members), nil
}
