package entry

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/headers"
	"github.com/queenmq/queen/services/internal/wire"
)

// MaxPayloadBytes limits a payload where QUEEN_MAX_BODY_BYTES allows more. A dead letter may have to hold it in
// base64, and jsonb ends at 256 MiB (invariant dead-letters-accept-any-payload).
const MaxPayloadBytes = 190 << 20

// CheckPayloadSizes rejects the first element of a list whose payload exceeds MaxPayloadBytes.
func CheckPayloadSizes[T any](list string, items []T, payload func(*T) []byte) error {
	for i := range items {
		if n := len(payload(&items[i])); n > MaxPayloadBytes {
			return wire.Invalid("%s[%d]: payload: it has %d bytes, and at most %d are allowed", list, i, n, MaxPayloadBytes)
		}
	}
	return nil
}

// AdmitPush enters a push. It validates the items, fills in their defaults and reserves their memory.
func (c *Call) AdmitPush(ctx context.Context, items []wire.PushItem) error {
	return cmp.Or(admit(ctx, c, Push, "items", items, limits.Items{Cost: limits.ItemCost}, checkPush),
		CheckQueuesOf(c, items, func(item *wire.PushItem) string { return item.Queue }),
		CheckPayloadSizes("items", items, func(item *wire.PushItem) []byte { return item.Payload }))
}

// AdmitAcks is like AdmitPush for acks.
func (c *Call) AdmitAcks(ctx context.Context, req wire.AckRequest) error {
	err := cmp.Or(admit(ctx, c, Ack, "acknowledgments", req.Items, limits.Items{Cost: limits.ItemCost}, checkAck), req.Check())
	if err == nil {
		err = checkPartitions(ctx, c, req.Items, func(item *wire.AckItem) string { return item.PartitionID })
	}
	if err != nil {
		return err
	}
	return checkConsumers(ctx, c, req.Items, func(item *wire.AckItem) string { return item.Group })
}

// AdmitTransaction is like AdmitPush for a transaction. Its operations on keys and timers are
// validated by their own packages.
func (c *Call) AdmitTransaction(ctx context.Context, req *wire.TxRequest) error {
	size := limits.Items{Cost: limits.OperationCost, Bytes: int64(len(req.KV) + len(req.Timers))}
	err := admit(ctx, c, Transact, "operations", req.Ops, size, func(op *wire.TxOp) (int, error) {
		if op.Kind == wire.TxAck {
			return checkAck(&op.Ack)
		}
		return checkPush(&op.Push)
	})
	for _, lease := range req.RequiredLeases {
		err = cmp.Or(err, wire.CheckName(wire.KindLease, lease))
	}
	if err = cmp.Or(err, req.Check(), CheckPayloadSizes("operations", req.Ops, func(op *wire.TxOp) []byte { return op.Push.Payload })); err != nil {
		return err
	}
	if err := c.checkTransactionQueues(ctx, req); err != nil {
		return err
	}
	if err := checkConsumers(ctx, c, req.Ops, func(op *wire.TxOp) string { return op.Ack.Group }); err != nil {
		return err
	}
	return c.Response.ReserveForKeys(ctx, req.KV)
}

// checkTransactionQueues leaves out requiredLeases, which only give lease ids to the acks.
func (c *Call) checkTransactionQueues(ctx context.Context, req *wire.TxRequest) error {
	err := cmp.Or(c.CheckKeyOperations(req.KV), c.CheckTimerOperations(req.Timers))
	for i := 0; err == nil && i < len(req.Ops); i++ {
		if op := &req.Ops[i]; op.Kind != wire.TxAck {
			err = c.CheckQueues(op.Push.Queue)
		}
	}
	if err != nil {
		return err
	}
	return checkPartitions(ctx, c, req.Ops, func(op *wire.TxOp) string { return op.Ack.PartitionID })
}

// admit enters an operation on a list of items. check returns the size of a valid item.
func admit[T any](ctx context.Context, c *Call, op *Operation, list string, items []T, size limits.Items, check func(*T) (int, error)) error {
	switch err := c.Enter(op); {
	case err != nil:
		return err
	case c.Parsed:
		c.Request.Shrink(len(items)) // the reservation was made before their number was known
		return nil
	case len(items) > wire.MaxElements:
		return wire.Invalid("%s: at most %d elements are allowed", list, wire.MaxElements)
	}
	for i := range items {
		n, err := check(&items[i])
		if err != nil {
			return wire.Invalid("%s[%d]: %v", list, i, err)
		}
		size.Count, size.Bytes = size.Count+1, size.Bytes+int64(n)
	}
	return c.Request.Reserve(ctx, size)
}

func checkPush(item *wire.PushItem) (size int, err error) {
	if item.Queue == "" {
		return 0, wire.Invalid("queue: a name of 1 to %d characters is needed", wire.MaxQueueNameChars)
	}
	if err := wire.CheckPayload(item.Payload); err != nil {
		return 0, wire.Invalid("payload: %v", err)
	}
	if item.Headers, err = headers.Parse(item.Headers); err != nil {
		return 0, err
	}
	item.Partition = cmp.Or(item.Partition, wire.DefaultPartition)
	return len(item.Queue) + len(item.Partition) + len(item.TransactionID) + len(item.Payload) + len(item.Headers),
		cmp.Or(CheckNames(item.Queue, item.Partition, ""), wire.CheckName(wire.KindTransactionID, item.TransactionID))
}

var ackStatuses = []string{wire.AckCompleted, wire.AckFailed, wire.AckRetry, wire.AckDLQ, wire.AckUnprocessable}

func checkAck(item *wire.AckItem) (size int, err error) {
	item.Status, item.Group = cmp.Or(item.Status, wire.AckCompleted), cmp.Or(item.Group, wire.QueueModeGroup)
	// An error text is repaired, because rejecting the ack would leave its message leased.
	item.Error = strings.ToValidUTF8(strings.ReplaceAll(item.Error[:min(len(item.Error), wire.MaxErrorBytes)], "\x00", ""), "")
	switch {
	case !slices.Contains(ackStatuses, item.Status):
		return 0, wire.Invalid("status: one of %s is allowed", strings.Join(ackStatuses, ", "))
	case item.Offset < 0:
		return 0, wire.Invalid("offset: a whole number from 0 is allowed")
	case item.DelayMs < 0, item.DelayMs > wire.MaxAckDelayMs:
		return 0, wire.Invalid("delayMs: a whole number from 0 to %d is allowed", wire.MaxAckDelayMs)
	case item.HasDelay && item.Status != wire.AckFailed && item.Status != wire.AckRetry:
		return 0, wire.Invalid("delayMs: a delay is allowed only with the status %q or %q", wire.AckFailed, wire.AckRetry)
	}
	return len(item.TransactionID) + len(item.PartitionID) + len(item.LeaseID) + len(item.Group) + len(item.Error), cmp.Or(
		wire.CheckName(wire.KindTransactionID, item.TransactionID), wire.CheckName(wire.KindLease, item.LeaseID), wire.CheckName(wire.KindGroup, item.Group))
}

// AdmitPop enters a pop. It validates the names and the query, replaces zero values by their defaults,
// and ends the wait when the caller's token expires.
func (c *Call) AdmitPop(ctx context.Context, queue, partition string, q *wire.PopQuery, defaults wire.PopDefaults) error {
	err := cmp.Or(c.Enter(Pop), CheckNames(queue, partition, ""), c.CheckQueues(queue))
	if err == nil && !c.Parsed {
		name := q.WorkerName
		*q, err = readPop(q, defaults)
		q.WorkerName = name
	}
	if err != nil {
		return err
	}
	q.Timeout = c.Wait(q.Timeout)
	return c.CheckConsumer(ctx, q.Group)
}

// readPop passes a query through wire.ReadPop, which holds the rules for combining its fields.
func readPop(q *wire.PopQuery, defaults wire.PopDefaults) (wire.PopQuery, error) {
	values := url.Values{}
	for name, value := range map[string]any{
		"batch": q.Batch, "partitions": q.Partitions, "leaseSeconds": q.LeaseSeconds, "timeout": int(q.Timeout.Milliseconds()),
		"autoAck": q.AutoAck, "wait": q.Wait, "autopilot": q.Autopilot, "subscriptionMode": q.SubMode, "subscriptionFrom": q.SubFrom,
		wire.KindGroup: q.Group, wire.KindNamespace: q.Namespace, wire.KindTask: q.Task, "concurrent": q.Concurrent,
	} {
		if value != 0 && value != "" || name == "partitions" && q.PartitionsGiven {
			values.Set(name, fmt.Sprint(value))
		}
	}
	if q.UnorderedBatch > 0 {
		values.Set("unorderedBatch", strconv.Itoa(q.UnorderedBatch))
	}
	if q.Conflation != wire.ConflationAbsent {
		values.Set("conflation", strconv.FormatBool(q.Conflation == wire.ConflationOn))
	}
	pop, err := wire.ReadPop(values, defaults)
	if err == nil && len(pop.Warnings) > 0 {
		err = wire.Invalid("%s", pop.Warnings)
	}
	return pop.Query, err
}

// AdmitFetch is like AdmitPop for a fetch. It lowers the wait and the sizes to their limits.
func (c *Call) AdmitFetch(req *wire.Fetch) error {
	req.MaxWait = c.Wait(min(req.MaxWait, wire.FetchWaitMax))
	switch err := cmp.Or(c.Enter(Read), CheckQueuesOf(c, req.Entries, func(e *wire.FetchEntry) string { return e.Queue })); {
	case err != nil, c.Parsed:
		return err
	case len(req.Entries) > wire.FetchEntriesMax:
		return wire.Invalid("entries: at most %d are allowed", wire.FetchEntriesMax)
	}
	for i := range req.Entries {
		e := &req.Entries[i]
		if err := CheckNames(e.Queue, e.Partition, ""); err != nil {
			return wire.Invalid("entries[%d]: %v", i, err)
		}
		if e.Offset < 0 || e.MaxBytes < 0 {
			return wire.Invalid("entries[%d]: offset and maxBytes must each be a whole number from 0", i)
		}
		e.Partition, e.MaxBytes = cmp.Or(e.Partition, wire.DefaultPartition), min(cmp.Or(e.MaxBytes, wire.FetchBytesDefault), wire.FetchBytesMax)
	}
	return nil
}
