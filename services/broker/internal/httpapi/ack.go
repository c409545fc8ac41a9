package httpapi

import (
	"errors"
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/ack"
)

// ack handles POST /api/v1/ack.
func (a *API) ack(c echo.Context) error { return a.serveAck(c, wire.ReadAck) }

// ackBatch handles POST /api/v1/ack/batch.
func (a *API) ackBatch(c echo.Context) error { return a.serveAck(c, wire.ReadAckBatch) }

func (a *API) serveAck(c echo.Context, parse func([]byte) (wire.AckRequest, wire.Warnings, error)) error {
	unwatch(c.Request().Context())
	return a.withItems(c, classOther, func(b *body) error {
		req, w, err := parse(b.bytes())
		if err == nil {
			err = req.Check()
		}
		if err != nil {
			return err
		}
		a.warn(c, w)
		b.haveItems(len(req.Items))
		describeAck(c.Request().Context(), &req)
		results, err := a.deps.Ack.Ack(c.Request().Context(), a.tenant(c), req)
		status := http.StatusOK
		switch {
		case errors.Is(err, ack.ErrUnavailable):
			status = failedStatus(c, err)
		case err != nil:
			return err
		}
		return a.respondIn(c, status, wire.AckResultsSize(results), func(dst []byte) []byte {
			return wire.AppendAckResults(dst, results)
		})
	})
}

// extend handles POST /api/v1/lease/:leaseId/extend.
func (a *API) extend(c echo.Context) error {
	lease, err := unescape(c.Param("leaseId"), wire.KindLease)
	if err != nil {
		return err
	}
	return a.withBody(c, func(body []byte) error {
		seconds, w, err := wire.ReadExtend(body)
		if err != nil {
			return err
		}
		a.warn(c, w)
		result := wire.ExtendResult{LeaseID: lease}
		// An invalid lease id is treated as an unknown lease, not as a bad request.
		if wire.CheckName(wire.KindLease, lease) == nil {
			result, err = a.deps.Ack.Extend(c.Request().Context(), a.tenant(c), lease, seconds)
			if err != nil {
				return &callError{"renew", err}
			}
		}
		return respond(c, http.StatusOK, wire.AppendExtendResult(nil, result))
	})
}
