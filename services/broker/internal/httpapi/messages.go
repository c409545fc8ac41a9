package httpapi

import (
	"errors"
	"net/http"

	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

func (a *API) addMessageRoutes() {
	a.Handle(http.MethodPost, PushPath, entry.Push, a.push).Finding(Named)
	// Pops do not serve HEAD, which would lease messages without delivering them.
	a.Add(http.MethodGet, PopPath, entry.Pop, a.popping(a.popDiscover)).Finding(AllQueues).Size = limits.Precharged
	a.Add(http.MethodGet, PopPath+"/queue/:queue", entry.Pop, a.popping(a.popQueue)).Size = limits.Precharged
	// A client that does not escape the slashes of a partition sends more segments.
	a.Add(http.MethodGet, PopPath+"/queue/:queue/partition/*", entry.Pop, a.popping(a.popPartition)).Size = limits.Precharged
	a.Handle(http.MethodPost, FetchPath, entry.Read, a.fetch).Finding(Named).Size = limits.Precharged
	a.Handle(http.MethodPost, AckPath, entry.Ack, a.ack).Finding(Named)
	a.Handle(http.MethodPost, AckPath+"/batch", entry.Ack, a.ackBatch).Finding(Named)
	a.Handle(http.MethodPost, "/api/v1/lease/:leaseId/extend", entry.Extend, a.extend).Finding(Named)
	a.Handle(http.MethodPost, "/api/v1/leases/check", entry.CheckLeases, a.checkLeases).Finding(Named)
	a.Handle(http.MethodPost, "/api/v1/leases/shorten", entry.Shorten, a.shortenLeases).Finding(Named)
	a.Handle(http.MethodPost, "/api/v1/leases/isolate", entry.Isolate, a.isolateLease).Finding(Named)
}

// push handles POST /api/v1/push.
func (a *API) push(c *Exchange) error {
	carried := a.TraceContext(c)
	push, err := ParseItems(c, carried.Size(), wire.ReadPush)
	if err != nil {
		return err
	}
	items := push.Items
	for i := range items {
		carried.AddTo(&items[i])
	}
	results, err := a.Messages.Push(c.Ctx(), c.Call, items, push.Delays...)
	status := http.StatusCreated
	switch {
	case errors.Is(err, produce.ErrMaintenance), errors.Is(err, produce.ErrUnavailable):
		status = c.FailedStatus(err)
	case err != nil:
		return err
	default:
		var pushed int64
		for i := range results {
			if s := results[i].Status; s == wire.StatusQueued || s == wire.StatusBuffered {
				pushed++
			}
		}
		a.metrics.pushed.Add(pushed)
	}
	return c.RespondIn(status, wire.PushResultsSize(results), func(dst []byte) []byte { return wire.AppendPushResults(dst, results) })
}

// ack handles POST /api/v1/ack.
func (a *API) ack(c *Exchange) error { return a.serveAck(c, wire.ReadAck) }

// ackBatch handles POST /api/v1/ack/batch.
func (a *API) ackBatch(c *Exchange) error { return a.serveAck(c, wire.ReadAckBatch) }

func (a *API) serveAck(c *Exchange, read func([]byte) (wire.AckRequest, wire.Warnings, error)) error {
	req, err := ParseItems(c, 0, read)
	if err != nil {
		return err
	}
	results, err := a.Messages.Ack(c.Ctx(), c.Call, req)
	status := http.StatusOK
	switch {
	case errors.Is(err, settle.ErrUnavailable):
		status = c.FailedStatus(err)
	case err != nil:
		return err
	}
	return c.RespondIn(status, wire.AckResultsSize(results), func(dst []byte) []byte {
		return wire.AppendAckResults(dst, results)
	})
}

// fetch handles POST /api/v1/fetch. The memory of the request body is released before it waits.
func (a *API) fetch(c *Exchange) error {
	req, err := Parse(c, wire.ReadFetch)
	if err != nil {
		return err
	}
	c.ReleaseBody()
	result, err := a.Messages.Fetch(c.Ctx(), c.Call, req, fetchJSON{})
	a.Server.CloseIfLeaving(c.Response()) // checked again, because the fetch may have waited
	if err != nil {
		return err
	}
	defer result.Release()
	return c.Respond(http.StatusOK, result.Buffer.Bytes)
}

// fetchJSON renders the response to a fetch.
type fetchJSON struct{}

// Append implements deliver.FetchEncoder.
func (fetchJSON) Append(dst []byte, first bool, m *wire.FetchRecord) []byte {
	m.ReplayOf, m.Headers = settle.SplitOriginal(m.TransactionID, m.Headers)
	return wire.AppendFetchRecord(dst, first, m)
}

// Finish implements deliver.FetchEncoder.
func (fetchJSON) Finish(dst []byte, r *deliver.FetchResult) []byte {
	return wire.AppendFetchResponse(dst, r.Entries, r.Paused)
}

// extend handles POST /api/v1/lease/:leaseId/extend.
func (a *API) extend(c *Exchange) error {
	lease, err := Unescape(c.Param("leaseId"), wire.KindLease)
	if err != nil {
		return err
	}
	seconds, err := Parse(c, wire.ReadExtend)
	if err != nil {
		return err
	}
	result, err := a.Messages.Extend(c.Ctx(), c.Call, lease, seconds)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, result.Response())
}

// checkLeases handles POST /api/v1/leases/check.
func (a *API) checkLeases(c *Exchange) error {
	sent, err := Parse(c, wire.ReadLeases)
	if err != nil {
		return err
	}
	leases := make([]store.CursorLease, len(sent))
	for i, l := range sent {
		leases[i] = cursorLease(l)
	}
	states, err := a.Messages.CheckLeases(c.Ctx(), c.Call, leases)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, map[string][]string{"states": states})
}

// shortenLeases handles POST /api/v1/leases/shorten.
func (a *API) shortenLeases(c *Exchange) error {
	sent, err := Parse(c, wire.ReadShortenedLeases)
	if err != nil {
		return err
	}
	leases, offsets := make([]store.CursorLease, len(sent)), make([]int64, len(sent))
	for i, l := range sent {
		leases[i], offsets[i] = cursorLease(l.Lease), l.Offset
	}
	states, err := a.Messages.Shorten(c.Ctx(), c.Call, leases, offsets)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, map[string][]string{"states": states})
}

// isolateLease handles POST /api/v1/leases/isolate.
func (a *API) isolateLease(c *Exchange) error {
	lease, err := Parse(c, wire.ReadIsolation)
	if err != nil {
		return err
	}
	state, err := a.Messages.Isolate(c.Ctx(), c.Call, store.Isolation{CursorLease: cursorLease(lease.Lease), Shared: lease.Shared, Stopping: lease.Stopping})
	switch {
	case err != nil:
		return err
	case state == store.LastDelivery:
		return c.RespondValue(http.StatusOK, map[string]any{"state": "held", "mustRunAlone": true})
	}
	return c.RespondValue(http.StatusOK, map[string]string{"state": state})
}

func cursorLease(l wire.Lease) store.CursorLease {
	return store.CursorLease{CursorKey: store.CursorKey{PartitionID: l.PartitionID, Group: l.Group}, Worker: l.ID}
}
