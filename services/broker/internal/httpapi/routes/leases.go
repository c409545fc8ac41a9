package routes

import (
	"net/http"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

// extend handles POST /api/v1/lease/:leaseId/extend.
func (a *api) extend(c *httpapi.Exchange) error {
	lease, err := unescape(c.Param("leaseId"), wire.KindLease)
	if err != nil {
		return err
	}
	seconds, err := parse(c, wire.ReadExtend)
	if err != nil {
		return err
	}
	result, err := a.Messages.Extend(c.Ctx(), c.Call, lease, seconds)
	if err != nil {
		return err
	}
	return c.Respond(http.StatusOK, wire.AppendExtendResult(nil, result))
}

// checkLeases handles POST /api/v1/leases/check.
func (a *api) checkLeases(c *httpapi.Exchange) error {
	sent, err := parse(c, wire.ReadLeases)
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

// isolateLease handles POST /api/v1/leases/isolate.
func (a *api) isolateLease(c *httpapi.Exchange) error {
	lease, err := parse(c, wire.ReadLease)
	if err != nil {
		return err
	}
	state, err := a.Messages.Isolate(c.Ctx(), c.Call, cursorLease(lease))
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, map[string]string{"state": state})
}

func cursorLease(l wire.Lease) store.CursorLease {
	return store.CursorLease{CursorKey: store.CursorKey{PartitionID: l.PartitionID, Group: l.Group}, Worker: l.ID}
}
