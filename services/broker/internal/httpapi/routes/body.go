package routes

import (
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

// parse reads the body with a reader of pkg/wire and reports its warnings. The result may refer to the
// body until the handler returns.
func parse[T any](c *httpapi.Exchange, read func(body []byte) (T, wire.Warnings, error)) (request T, err error) {
	body, err := c.Body()
	if err != nil {
		return request, err
	}
	request, warnings, err := read(body)
	if err == nil {
		c.Warn(warnings)
	}
	return request, err
}

// parseItems is like parse for a body that may hold very many items, as Exchange.ItemsBody describes.
func parseItems[T any](c *httpapi.Exchange, added int64, read func(body []byte) (T, wire.Warnings, error)) (request T, err error) {
	if _, err := c.ItemsBody(added); err != nil {
		return request, err
	}
	return parse(c, read)
}

// parseStrict is like parse for a reader without warnings. It releases the body, so the result must not
// refer to it.
func parseStrict[T any](c *httpapi.Exchange, read func(body []byte) (T, error)) (request T, err error) {
	body, err := c.Body()
	if err != nil {
		return request, err
	}
	defer c.ReleaseBody()
	return read(body)
}

// noBody rejects any body other than {}. A filter that was sent there would not be applied.
func noBody(c *httpapi.Exchange) error {
	if c.Request().ContentLength == 0 {
		return nil
	}
	_, err := parseStrict(c, func(body []byte) (any, error) { return nil, wire.ReadOptionalObject(body, strictlyEmpty).Err() })
	return err
}

// rejectingBody applies noBody to a route that deletes or replays.
func rejectingBody(h httpapi.Handler) httpapi.Handler {
	return func(c *httpapi.Exchange) error {
		if err := noBody(c); err != nil {
			return err
		}
		return h(c)
	}
}
