package httpapi

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/logging"
)

// Every response is charged to the budget for responses until its client has read it. Its size is
// known only once it is rendered, so RespondAs charges it:
//
//   - A read that does not fit drops its response, waits for that much memory, and runs again. A
//     waiting request therefore holds no response, and a small one does not wait behind large ones.
//   - A write may have committed, so its response is always sent. Its size follows from the body,
//     which has a budget, or else the handler reserves memory before it writes.

// errRepeat tells Repeating that a read has dropped its response.
var errRepeat = errors.New("the response does not fit into its budget")

// Exchange is one request and its response.
type Exchange struct {
	echo.Context
	// Call has the caller and holds the memory.
	Call *entry.Call

	api        *API
	body       *Body // nil until it is read
	size       limits.ResponseSize
	repeatable bool  // errRepeat would be handled
	needed     int64 // size of the response that was dropped
}

// Ctx returns the context of the request.
func (c *Exchange) Ctx() context.Context { return c.Request().Context() }

// serve runs the handler of a request that the guard has admitted.
func (c *Exchange) serve(r *Route, handler echo.HandlerFunc) error {
	defer c.ReleaseBody()
	c.outliveClient(r)
	if c.size = r.Size; r.Method != http.MethodGet || r.Size == limits.Precharged {
		return handler(c)
	}
	return c.Repeating(func() error { return handler(c) })
}

// outliveClient keeps a request that changes something running when its client closes
// the connection. The server cannot tell a client that has left from one that closed
// only its sending half and waits for the response. Reads, fetches, waits and pops are cancelled,
// because a pop would lease messages that no client receives.
func (c *Exchange) outliveClient(route *Route) {
	switch r := c.Request(); {
	case route.Method == http.MethodGet, route.Path == FetchPath, route.Operation == entry.Wait:
	case r.TLS == nil && (route.Operation == entry.Push || route.Operation == entry.Ack):
		listener.Unwatch(r) // the same effect, without copying the request
	default:
		c.SetRequest(r.WithContext(context.WithoutCancel(r.Context())))
	}
}

// Body returns the request body, and reserves memory for the copies that reading a large one makes. It is valid until
// the handler returns or calls ReleaseBody.
func (c *Exchange) Body() ([]byte, error) {
	first := c.body == nil
	body, err := c.read()
	if err == nil && first && len(body) > unreservedBytes {
		err = c.Call.Request.Reserve(c.Ctx(), limits.Items{Bytes: int64(len(body))})
	}
	return body, err
}

// unreservedBytes is the size up to which the base of a broker's memory covers the copies of a body without items.
const unreservedBytes = 64 << 10

func (c *Exchange) read() (_ []byte, err error) {
	if c.body == nil {
		if c.body, err = c.api.bodies.Read(c.Response(), c.Request(), &c.Call.Request); err != nil {
			return nil, err
		}
	}
	return c.body.Bytes(), nil
}

// ItemsBody is like Body for a body that may hold very many items, and also reserves memory for them.
// added is the number of bytes that the handler will add to each.
func (c *Exchange) ItemsBody(added int64) ([]byte, error) {
	body, err := c.read()
	if err != nil {
		return nil, err
	}
	return body, c.body.ReserveItems(c.Ctx(), added)
}

// ReleaseBody returns the memory of the body and its items.
func (c *Exchange) ReleaseBody() {
	if c.body != nil {
		c.body.Release()
		c.body = nil
	}
}

// Repeating calls read, which must have no side effects, until its response fits. Every GET runs
// this way.
func (c *Exchange) Repeating(read func() error) error {
	c.repeatable = true
	defer func() { c.repeatable = false }()
	for held := &c.Call.Response; ; {
		if err := held.BeginRendering(c.Ctx(), c.Path(), c.size); err != nil {
			return err
		}
		if err := read(); !errors.Is(err, errRepeat) {
			return err
		}
		held.Drop()
		if err := held.Reserve(c.Ctx(), c.needed+c.needed/16); err != nil { // the result may grow meanwhile
			return err
		}
	}
}

// charge replaces the request's reservation by the size of its response, or returns errRepeat.
func (c *Exchange) charge(body []byte) error {
	size := int64(cap(body))
	switch {
	case c.size == limits.Precharged:
		return nil
	case len(body) <= listener.BufferBytes: // it is copied to the connection's buffer, so health checks never wait
		size = 0
	case c.repeatable && !c.Call.Response.TryReserve(size):
		c.needed = size
		return errRepeat
	}
	c.Call.Response.Charge(size)
	return nil
}

// end ends the Call, and describes the request for the audit log.
func (c *Exchange) end() {
	var how []slog.Attr
	if r := c.Request(); c.Call.Audited() {
		c.Call.Note(c.names()...)
		how = []slog.Attr{
			slog.String(logging.KeyAddr, r.RemoteAddr), slog.String(logging.KeyMethod, r.Method), slog.String(logging.KeyRoute, c.Path()),
			slog.String(logging.KeyPath, r.URL.RawPath), slog.Int(logging.KeyStatus, c.Response().Status),
		}
	}
	c.Call.End(c.Ctx(), how...)
}
