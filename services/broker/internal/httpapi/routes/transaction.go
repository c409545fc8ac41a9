package routes

import (
	"errors"
	"net/http"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/transact"
)

// transaction handles POST /api/v1/transaction. Its rejections use the same body format as its
// successful responses.
func (a *api) transaction(c *httpapi.Exchange) error {
	if problem := unsupportedCondition(c); problem != "" {
		return rejectTransaction(c, entry.Invalid("%s", problem))
	}
	trace := a.traceContext(c)
	body, err := c.ItemsBody(trace.size())
	if err != nil {
		return err
	}
	req, w, err := wire.ReadTransaction(body)
	if err != nil {
		return rejectTransaction(c, err)
	}
	c.Warn(w)
	for i := range req.Ops {
		if op := &req.Ops[i]; op.Kind == wire.TxPush {
			trace.addTo(&op.Push)
		}
	}
	result, err := a.Messages.Transact(transact.WithDigest(c.Ctx(), &req, body, a.DigestKeys), c.Call, req)
	if err != nil {
		return rejectTransaction(c, err)
	}
	return c.Respond(http.StatusOK, wire.AppendTxResponse(nil, result))
}

// rejectTransaction writes the response for a malformed transaction, or for one whose key or timer
// operations are currently not allowed. It returns any other error unchanged.
func rejectTransaction(c *httpapi.Exchange, err error) error {
	var malformed *wire.Error
	var rejection *wire.Refusal
	var resp wire.TxResponse
	switch {
	case errors.As(err, &malformed):
		resp.Reason, resp.Error = wire.ReasonBadRequest, malformed.Text
	case errors.As(err, &rejection):
		resp.Reason, resp.Error, resp.Detail = rejection.Code, rejection.Code, rejection.Detail
		c.SetRetryAfter(rejection)
	default:
		return err
	}
	status := httpapi.StatusOf(err)
	id, err := uuid.NewV7()
	if err != nil {
		return err
	}
	resp.TransactionID = id.String()
	return c.Respond(status, wire.AppendTxResponse(nil, resp))
}
