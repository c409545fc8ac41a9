package entry

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strconv"

	"github.com/queenmq/queen/pkg/wire"
)

// AdmitPop enters a pop. It validates the names and the query, replaces zero values by their defaults,
// and ends the wait when the caller's token expires.
func (c *Call) AdmitPop(ctx context.Context, queue, partition string, q *wire.PopQuery, defaults wire.PopDefaults) error {
	err := cmp.Or(c.Enter(Pop), CheckNames(queue, partition, ""))
	if err == nil && !c.Parsed {
		*q, err = readPop(q, defaults)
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
	if q.Conflation != wire.ConflationAbsent {
		values.Set("conflation", strconv.FormatBool(q.Conflation == wire.ConflationOn))
	}
	pop, err := wire.ReadPop(values, defaults)
	if err == nil && len(pop.Warnings) > 0 {
		err = Invalid("%s", pop.Warnings)
	}
	return pop.Query, err
}

// AdmitFetch is like AdmitPop for a fetch. It lowers the wait and the sizes to their limits.
func (c *Call) AdmitFetch(req *wire.Fetch) error {
	req.MaxWait = c.Wait(min(req.MaxWait, wire.FetchWaitMax))
	switch err := c.Enter(Read); {
	case err != nil, c.Parsed:
		return err
	case len(req.Entries) > wire.FetchEntriesMax:
		return Invalid("entries: at most %d are allowed", wire.FetchEntriesMax)
	}
	for i := range req.Entries {
		e := &req.Entries[i]
		if err := CheckNames(e.Queue, e.Partition, ""); err != nil {
			return Invalid("entries[%d]: %v", i, err)
		}
		if e.Offset < 0 || e.MaxBytes < 0 {
			return Invalid("entries[%d]: offset and maxBytes must each be a whole number from 0", i)
		}
		e.Partition, e.MaxBytes = cmp.Or(e.Partition, wire.DefaultPartition), min(cmp.Or(e.MaxBytes, wire.FetchBytesDefault), wire.FetchBytesMax)
	}
	return nil
}
