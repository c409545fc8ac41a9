package e2e_test

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const ofPartition = ` WHERE partition_id = (SELECT p.id FROM queen.log_partitions AS p
	JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = $1 AND p.name = $2)`

// generation5Segment is one message as schema generation 5 stored it: an uncompressed
// zstd frame without a checksum.
func generation5Segment(transactionID, payload string) []byte {
	body := binary.LittleEndian.AppendUint16(make([]byte, 1+16), uint16(len(transactionID)))
	body = append(body, transactionID+payload...)
	raw := append(binary.LittleEndian.AppendUint32(nil, uint32(len(body))), body...)
	blob := binary.LittleEndian.AppendUint32([]byte{0x28, 0xb5, 0x2f, 0xfd, 0xa0}, uint32(len(raw)))
	block := len(raw)<<3 | 1
	return append(append(blob, byte(block), byte(block>>8), byte(block>>16)), raw...)
}

func TestAStoredPayloadNeverBreaksAResponse(t *testing.T) {
	t.Parallel()
	for name, payload := range map[string]string{
		"not UTF-8":   "\"caf\xe9\"",
		"too deep":    strings.Repeat("[", 513) + strings.Repeat("]", 513),
		"not JSON":    `{"a":`,
		"two members": `1,"injected":2`,
		"empty":       "",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, q := shared(t)
			b.PushQueued(t, harness.Item{Queue: q, Partition: "p", TransactionID: "old", Payload: 0})
			b.DB.Exec(t, `UPDATE queen.log_segments SET blob = $3`+ofPartition, q, "p", generation5Segment("old", payload))
			b.PushQueued(t, harness.Item{Queue: q, Partition: "p", Payload: 1})
			raw := `{"$raw":"` + base64.StdEncoding.EncodeToString([]byte(payload)) + `"}`

			p := b.PopPartition(t, q, "p", "")
			require.Equal(t, []string{raw, "1"}, p.Payloads())

			b.AckOK(t, "", p.Messages[0].Ack("dlq"))
			replayed := b.Post(t, "/api/v1/dlq/"+b.DLQ(t, q, "")[0].ID+"/replay", `{}`)
			require.Equal(t, http.StatusOK, replayed.Status, replayed)
			if payload != "" { // a dead letter does not distinguish an empty payload from none
				require.Equal(t, []string{"1", raw}, b.PopPartition(t, q, "p", "").Payloads())
			}
		})
	}
}

func TestPoppedMessagesCarryTheirOffsets(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushTogether(t, q, "p", 3)
	b.PushTogether(t, q, "p", 3)
	for _, want := range [][]int64{{0, 1}, {2, 3}, {4, 5}} {
		p := b.PopPartition(t, q, "p", "batch=2")
		require.Equal(t, want, []int64{p.Messages[0].Offset, p.Messages[1].Offset})
		b.AckOK(t, "", p.Acks("completed")...)
	}
}

func TestADamagedSegmentIsANamedError(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushQueued(t, harness.Item{Queue: q, Partition: "damaged", Payload: 1111})
	b.PushQueued(t, harness.Item{Queue: q, Partition: "sound", Payload: 7})
	// Change the payload's last digit, which precedes the four checksum bytes. The payload stays
	// valid JSON.
	b.DB.Exec(t, `UPDATE queen.log_segments SET blob = set_byte(blob, length(blob) - 5, ascii('2'))`+ofPartition, q, "damaged")

	a := b.Get(t, harness.PopPartitionPath(q, "damaged", "consumerGroup=alone"))
	require.Equal(t, http.StatusInternalServerError, a.Status, a)
	require.Equal(t, "segment_corrupt", a.Object(t)["code"])
	require.Contains(t, a.Object(t)["detail"], `partition "damaged"`)

	p := b.Pop(t, q, "consumerGroup=both&partitions=2")
	require.Equal(t, []string{"7"}, p.Payloads(), "the other partition is not held up")
	require.Equal(t, []any{"sound", 1}, []any{p.Partition, p.PartitionsClaimed})
	var listed struct {
		Errors []struct {
			Code, Partition string
			Offset          int
		}
	}
	require.NoError(t, json.Unmarshal(p.Body, &listed))
	require.Len(t, listed.Errors, 1)
	require.Equal(t, []any{"segment_corrupt", "damaged", 0}, []any{listed.Errors[0].Code, listed.Errors[0].Partition, listed.Errors[0].Offset})

	sought := b.Post(t, "/api/v1/consumer-groups/alone/queues/"+q+"/partitions/damaged/seek", `{"toEnd":true}`)
	require.Equal(t, http.StatusOK, sought.Status, sought)
	b.PushQueued(t, harness.Item{Queue: q, Partition: "damaged", Payload: 8})
	require.Equal(t, []string{"8"}, b.PopPartition(t, q, "damaged", "consumerGroup=alone").Payloads())
}

func TestAnAutoAckPopLosesNothingToADamagedSegment(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.Configure(t, q, `{"leaseTime":1}`)
	b.PushEach(t, q, "p", 3)
	flip := func() {
		b.DB.Exec(t, `UPDATE queen.log_segments SET blob = set_byte(blob, 30, get_byte(blob, 30) # 1)`+ofPartition+` AND base_offset = 1`, q, "p")
	}
	flip()
	a := b.Get(t, harness.PopPath(q, "autoAck=true&wait=true&timeout=20000"))
	require.Equal(t, "segment_corrupt", a.Object(t)["code"], a)
	flip()
	require.Equal(t, numbers(0, 3), b.Pop(t, q, "autoAck=true&wait=true&timeout=20000").Payloads())
}
