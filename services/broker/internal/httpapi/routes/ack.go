package routes

import (
	"errors"
	"net/http"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/settle"
)

// ack handles POST /api/v1/ack.
func (a *api) ack(c *httpapi.Exchange) error { return a.serveAck(c, wire.ReadAck) }

// ackBatch handles POST /api/v1/ack/batch.
func (a *api) ackBatch(c *httpapi.Exchange) error { return a.serveAck(c, wire.ReadAckBatch) }

func (a *api) serveAck(c *httpapi.Exchange, read func([]byte) (wire.AckRequest, wire.Warnings, error)) error {
	req, err := parseItems(c, 0, read)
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
