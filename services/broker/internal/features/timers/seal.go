package timers

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"strings"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/queues"
)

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
// as for queues.Settings.Key. The error is a *wire.Refusal.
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
