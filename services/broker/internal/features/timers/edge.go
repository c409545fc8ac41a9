package timers

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
)

// Horizons returns how far ahead a tenant may schedule.
type Horizons interface {
	Horizon(tenant uuid.UUID) time.Duration
}

// Edge validates timer operations and prepares them for the database. It is safe for concurrent
// use.
type Edge struct {
	maxPayload, maxOps int
	horizons           Horizons
	ids                *produce.IDs
	scans              sync.Pool // of *scan
}

// NewEdge returns an Edge.
func NewEdge(cfg config.Timers, horizons Horizons, ids *produce.IDs) *Edge {
	return &Edge{maxPayload: cfg.MaxPayloadBytes, maxOps: cfg.MaxOps, horizons: horizons, ids: ids, scans: sync.Pool{New: func() any { return new(scan) }}}
}

// Prepared holds validated operations.
type Prepared struct {
	// Ops is the JSON array for the database, in which every schedule has a message id. It may
	// share memory with the input of Prepare.
	Ops json.RawMessage
	// Count is the number of operations, and Schedules the number of those that schedule or
	// reschedule.
	Count, Schedules int
	// Others is true if any operation is not a schedule or reschedule.
	Others bool
	// Soonest is the shortest delay of the schedules. It is never negative.
	Soonest time.Duration

	kinds        []Kind
	schedules    []schedule
	payloadBytes int64
}

// Prepare validates a JSON array of operations and gives every schedule a message id. inTransaction
// selects the name that error texts use for the array. A validation error is a *wire.RejectionError.
// Cancels and unknown operations are left for the procedure to validate.
func (e *Edge) Prepare(tenant uuid.UUID, ops json.RawMessage, inTransaction bool) (Prepared, error) {
	s := e.scans.Get().(*scan)
	defer e.scans.Put(s)
	defer s.forget()
	s.begin(e, ops, inTransaction)
	s.horizon = e.horizons.Horizon(tenant)
	if err := s.run(); err != nil {
		return Prepared{}, err
	}
	p := Prepared{
		Ops: ops, Count: len(s.kinds), Schedules: len(s.starts), Others: len(s.starts) < len(s.kinds),
		Soonest: s.soonest, kinds: append([]Kind(nil), s.kinds...), payloadBytes: s.payloadBytes,
	}
	if p.Schedules == 0 {
		return p, nil
	}
	p.schedules = slices.Clone(s.schedules)
	var err error
	if p.Ops, err = s.stamp(e.ids); err != nil {
		return Prepared{}, fmt.Errorf("schedule timers: %w", err)
	}
	return p, nil
}

// The classes of bytes in base64 text. blank is exactly the whitespace that PostgreSQL's decoder
// skips.
const (
	other byte = iota
	digit
	blank
	padding
)

// alphabet maps each byte to its class.
var alphabet = func() (classes [256]byte) {
	for _, c := range []byte("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/") {
		classes[c] = digit
	}
	for _, c := range []byte(" \t\r\n") {
		classes[c] = blank
	}
	classes['='] = padding
	return classes
}()

// decodedSize validates base64 text and returns its decoded size. It does not decode it, because a
// payload may be large and only the database needs the bytes.
//
// It accepts only text that PostgreSQL decodes like any other decoder. In particular it rejects
// data after the padding, which PostgreSQL accepts and partly drops.
func decodedSize(text []byte) (size int, ok bool) {
	var digits, pads int
	for _, c := range text {
		switch alphabet[c] {
		case digit:
			if pads > 0 {
				return 0, false
			}
			digits++
		case blank:
		case padding:
			pads++
		default:
			return 0, false
		}
	}
	switch digits % 4 {
	case 0:
		ok = pads == 0
	case 2:
		ok = pads == 2
	case 3:
		ok = pads == 1
	}
	return digits * 3 / 4, ok
}

// schedule holds what encryption needs to know about one schedule operation.
type schedule struct {
	queue string
	// from and to are the bounds of the payload's JSON string in Prepared.Ops.
	from, to int
	// encrypted is the client's own flag.
	encrypted bool
}

// noteSchedule records the current operation, with the positions that it will have after stamp.
func (s *scan) noteSchedule() {
	end := s.payloadEnd + len(s.starts)*idSize
	next := schedule{from: end - len(s.values[fieldPayload]), to: end, encrypted: string(s.values[fieldEncrypted]) == "true"}
	queue, _ := s.text(s.values[fieldQueue])
	if n := len(s.schedules); n > 0 && s.schedules[n-1].queue == string(queue) {
		next.queue = s.schedules[n-1].queue
	} else {
		next.queue = string(queue)
	}
	s.schedules = append(s.schedules, next)
}

// Sealed returns Ops with the payloads for encrypting queues replaced by their envelopes. exact is
// as for queues.Settings.Key. The error is a *wire.RejectionError.
func (p *Prepared) Sealed(ctx context.Context, queues *queues.Settings, tenant uuid.UUID, exact bool) (json.RawMessage, error) {
	var out []byte
	done := 0
	for _, s := range p.schedules {
		key := queues.Key(ctx, tenant, s.queue, exact)
		if key != nil && s.encrypted { // an outdated option must not reject the request
			key = queues.Key(ctx, tenant, s.queue, true)
		}
		if key == nil {
			continue
		}
		if s.encrypted {
			return nil, badRequest(ReasonEncryptedConflict, "queue %q encrypts its payloads, so encrypted must not be true", s.queue)
		}
		payload, err := decodePayload(p.Ops[s.from:s.to])
		if err != nil {
			return nil, badRequest(ReasonPayloadNotBase64, "payload must be base64 with its padding")
		}
		out = append(append(out, p.Ops[done:s.from]...), '"')
		out = base64.StdEncoding.AppendEncode(out, key.Seal(nil, payload))
		out, done = append(out, `","_sealed":true`...), s.to
	}
	if out == nil {
		return p.Ops, nil
	}
	return append(out, p.Ops[done:]...), nil
}

// decodePayload decodes a JSON string of base64 that may contain white space.
func decodePayload(quoted []byte) ([]byte, error) {
	var text string
	if err := json.Unmarshal(quoted, &text); err != nil {
		return nil, err
	}
	return base64.StdEncoding.DecodeString(strings.Join(strings.Fields(text), ""))
}
