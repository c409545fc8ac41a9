package ephemeral

import (
	"strconv"

	"github.com/queenmq/queen/services/broker/internal/features/ephemeral/memqueue"
	"github.com/queenmq/queen/services/internal/wire"
)

// appendPop renders the response to a pop. A message id is "e:epoch:partition:sequence".
func appendPop(dst []byte, queue, epoch string, messages []memqueue.Message) []byte {
	dst = append(wire.AppendString(append(dst, `{"queue":`...), queue), `,"messages":[`...)
	for i, m := range messages {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = wire.AppendString(append(dst, `{"id":`...), "e:"+epoch+":"+m.Partition+":"+strconv.FormatUint(m.Sequence, 10))
		dst = wire.AppendString(append(dst, `,"partition":`...), m.Partition)
		dst = strconv.AppendInt(append(dst, `,"attempts":`...), int64(m.Attempts), 10)
		dst = append(append(append(dst, `,"payload":`...), m.Payload...), '}')
	}
	return append(dst, "]}"...)
}

// appendAcks renders the response to acks. Clients know four outcomes, so a dropped message
// is reported as redelivered, with an additional member.
func appendAcks(dst []byte, acks []memqueue.Ack, outcomes []memqueue.Outcome) []byte {
	texts := [...]string{`"unknown"`, `"stale"`, `"acked"`, `"redelivered"`, `"redelivered","dropped":true`}
	dst = append(dst, `{"results":[`...)
	for i, outcome := range outcomes {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = wire.AppendString(append(dst, `{"id":`...), acks[i].ID)
		dst = append(append(append(dst, `,"outcome":`...), texts[outcome]...), '}')
	}
	return append(dst, "]}"...)
}
