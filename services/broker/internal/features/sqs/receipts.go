package sqs

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/collector"
)

const (
	maxVisibilitySeconds = 12 * 60 * 60
	// undoReceive, as a visibility timeout, shows a message at once and takes back its receive.
	undoReceive = -1
	handleBytes = 40
)

// formatHandle returns a receipt handle. It ends with a checksum that includes the queue, so that a damaged or
// misdirected handle gets an error instead of deleting nothing. SQL checks the queue too.
func formatHandle(queue uuid.UUID, h Handle) string {
	// The first byte makes the text begin with a letter. A hyphen would look like an option to the AWS CLI.
	b := append(append(make([]byte, 0, 1+handleBytes), 1), h.PartitionID[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(h.Offset))
	b = binary.BigEndian.AppendUint64(b, uint64(h.Token))
	b = binary.BigEndian.AppendUint32(b, uint32(h.ReceiveCount))
	b = binary.BigEndian.AppendUint32(b, crc32.Update(crc32.ChecksumIEEE(queue[:]), crc32.IEEETable, b))
	return base64.RawURLEncoding.EncodeToString(b)
}

func parseHandle(queue uuid.UUID, text string) (h Handle, err error) {
	if text == "" {
		return h, Missing("ReceiptHandle")
	}
	if b, err := base64.RawURLEncoding.DecodeString(text); err == nil && len(b) == 1+handleBytes {
		h = Handle{
			PartitionID: uuid.UUID(b[1:17]), Offset: int64(binary.BigEndian.Uint64(b[17:])),
			Token: int64(binary.BigEndian.Uint64(b[25:])), ReceiveCount: int32(binary.BigEndian.Uint32(b[33:])),
		}
	}
	if formatHandle(queue, h) != text || h.Token <= 0 {
		return h, ReceiptHandleIsInvalid.Errorf("The receipt handle %.100q is not one that a receive from this queue has returned.", text)
	}
	return h, nil
}

// receipt is a valid handle with the new visibility timeout, if any.
type receipt struct {
	Handle
	seconds int
}

// The errors for the results of Applied.
var (
	deleteErrors = map[string]error{
		"expired": InvalidParameterValue.Errorf("The value for parameter ReceiptHandle is invalid: the receipt handle has expired."),
	}
	changeErrors = map[string]error{
		"gone":    InvalidParameterValue.Errorf("The value for parameter ReceiptHandle is invalid: the message was deleted or received again."),
		"expired": MessageNotInflight.Errorf("The message is not in flight, because its visibility timeout has ended."),
		"tooLong": InvalidParameterValue.Errorf(
			"The value for parameter VisibilityTimeout is invalid: a message stays hidden for at most %d seconds after its receive.", maxVisibilitySeconds),
	}
)

// Delete deletes received messages, and returns nil or an *Error for each.
func (s *Service) Delete(ctx context.Context, call *entry.Call, name string, handles []string) (results []error, err error) {
	if err := enter(call, entry.ConsumeSQS, name); err != nil {
		return nil, err
	}
	entries := make([]VisibilityChange, len(handles))
	for i, handle := range handles {
		entries[i] = VisibilityChange{ReceiptHandle: handle, VisibilityTimeout: new(0)}
	}
	err = s.withQueue(ctx, call.Tenant, name, func(q *queue) (err error) {
		results, err = q.apply(ctx, q.deletes, deleteErrors, entries)
		return err
	})
	return results, err
}

// ChangeVisibility sets the visibility timeouts of received messages, and returns nil or an *Error for each.
func (s *Service) ChangeVisibility(ctx context.Context, call *entry.Call, name string, entries []VisibilityChange) (results []error, err error) {
	if err := enter(call, entry.ConsumeSQS, name); err != nil {
		return nil, err
	}
	err = s.withQueue(ctx, call.Tenant, name, func(q *queue) (err error) {
		results, err = q.apply(ctx, q.changes, changeErrors, entries)
		return err
	})
	return results, err
}

// apply passes the valid entries to a shared transaction.
func (q *queue) apply(ctx context.Context, to *shared[[]receipt, []string], errs map[string]error, entries []VisibilityChange) ([]error, error) {
	results := make([]error, len(entries))
	var valid []receipt
	for i, e := range entries {
		handle, err := parseHandle(q.ID, e.ReceiptHandle)
		if e.VisibilityTimeout == nil {
			err = cmp.Or(err, Missing("VisibilityTimeout"))
		}
		if results[i] = cmp.Or(checkRange("VisibilityTimeout", e.VisibilityTimeout, 0, maxVisibilitySeconds), err); results[i] == nil {
			valid = append(valid, receipt{handle, *e.VisibilityTimeout})
		}
	}
	if len(valid) < len(entries) {
		if err := q.confirm(ctx); err != nil || len(valid) == 0 {
			return results, err
		}
	}
	applied, err := to.do(ctx, valid)
	if err != nil {
		return nil, err
	}
	for i := range results {
		if results[i] == nil {
			results[i], applied = errs[applied[0]], applied[1:]
		}
	}
	return results, nil
}

func (q *queue) deleteMessages(ctx context.Context, requests [][]receipt) ([][]string, error) {
	handles, _ := columns(requests)
	applied, err := q.database().SQSDelete(ctx, q.StoredQueue, handles)
	if err != nil {
		return nil, err
	}
	q.metrics.deleted.Add(int64(applied.Deleted))
	q.count(collector.Counts{AckRequests: int64(len(requests)), AckSuccess: int64(applied.Deleted)})
	return q.finish(requests, applied), nil
}

func (q *queue) changeMessages(ctx context.Context, requests [][]receipt) ([][]string, error) {
	handles, seconds := columns(requests)
	applied, err := q.database().SQSChange(ctx, q.StoredQueue, handles, seconds)
	if err != nil {
		return nil, err
	}
	return q.finish(requests, applied), nil
}

func columns(requests [][]receipt) (handles []Handle, seconds []int) {
	for _, r := range slices.Concat(requests...) {
		handles, seconds = append(handles, r.Handle), append(seconds, r.seconds)
	}
	return handles, seconds
}

func (q *queue) finish(requests [][]receipt, applied Applied) [][]string {
	if applied.Ready {
		q.announceReady()
	}
	return splitLike(requests, applied.Results)
}

// release makes hidden messages visible, also after ctx has ended. seconds is 0 or undoReceive.
func (q *queue) release(ctx context.Context, messages []ClaimedMessage, seconds int) {
	if len(messages) == 0 {
		return
	}
	receipts := make([]receipt, len(messages))
	for i, m := range messages {
		receipts[i] = receipt{m.Handle, seconds}
	}
	_, _ = q.changes.do(context.WithoutCancel(ctx), receipts) // otherwise their timeout shows them
}
