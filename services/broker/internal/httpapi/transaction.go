package httpapi

import (
	"errors"
	"net/http"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
)

// transaction handles POST /api/v1/transaction. Its rejections use the same body format as its
// successful responses.
func (a *API) transaction(c echo.Context) error {
	if problem := unsupportedCondition(c); problem != "" {
		return rejectTransaction(c, badRequest(problem))
	}
	return a.withItems(c, classPush, func(b *body) error {
		req, w, err := wire.ReadTransaction(b.bytes())
		if err == nil {
			err = req.Check()
		}
		if err != nil {
			return rejectTransaction(c, err)
		}
		a.warn(c, w)
		b.haveItems(len(req.Ops))
		for i := range req.Ops {
			if op := &req.Ops[i]; op.Kind == wire.TxPush {
				b.trace.addTo(&op.Push)
			}
		}
		if err := a.reserveForKeys(c, req.KV); err != nil {
			return err
		}
		result, err := a.deps.Transaction.Run(c.Request().Context(), a.tenant(c), a.producer(c), req)
		if err != nil {
			return rejectTransaction(c, err)
		}
		return respond(c, http.StatusOK, wire.AppendTxResponse(nil, result))
	})
}

// rejectTransaction writes the response for a malformed transaction, or for one whose key or timer
// operations are currently not allowed. It returns any other error unchanged.
func rejectTransaction(c echo.Context, err error) error {
	var malformed *wire.Error
	var rejection *wire.Refusal
	var resp wire.TxResponse
	switch {
	case errors.As(err, &malformed):
		resp.Reason, resp.Error = wire.ReasonBadRequest, malformed.Text
	case errors.As(err, &rejection):
		resp.Reason, resp.Error, resp.Detail = rejection.Code, rejection.Code, rejection.Detail
		setRetryAfter(c, rejection)
	default:
		return err
	}
	status := statusOf(err)
	id, err := uuid.NewV7()
	if err != nil {
		return err
	}
	resp.TransactionID = id.String()
	return respond(c, status, wire.AppendTxResponse(nil, resp))
}
