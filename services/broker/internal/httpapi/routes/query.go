package routes

import (
	"fmt"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

// Page limits of the management routes.
const (
	pageLimitMax  = 1000
	pageOffsetMax = 1<<31 - 1
)

// queryHandler serves a route that has parameters. Their names have been checked; it reads
// their values and then checks p.Err.
type queryHandler func(c *httpapi.Exchange, p *wire.Fields) error

// withQuery reads the parameters for h, and reports the warnings with the response.
func withQuery(names *wire.Names, h queryHandler) httpapi.Handler {
	return func(c *httpapi.Exchange) error {
		values, err := c.Query()
		if err != nil {
			return err
		}
		p := wire.ReadQuery(values, names)
		if err := p.Err(); err != nil {
			return err
		}
		c.Response().Before(func() { c.Warn(p.Warnings()) })
		return h(c, p)
	}
}

var (
	noNames       = wire.NewNames()
	strictlyEmpty = noNames.Strict()
)

// ignoringQuery serves a route without parameters, and reports those that were sent.
func ignoringQuery(h httpapi.Handler) httpapi.Handler {
	return func(c *httpapi.Exchange) error {
		if c.Request().URL.RawQuery == "" {
			return h(c)
		}
		if values, err := c.Query(); err != nil {
			c.Warn(wire.Warnings{"the query is malformed and is ignored"})
		} else {
			c.Warn(wire.ReadQuery(values, noNames).Warnings())
		}
		return h(c)
	}
}

// rejectingQuery serves a route that deletes, seeks or replays. It rejects any parameter.
func rejectingQuery(h httpapi.Handler) httpapi.Handler {
	return withQuery(strictlyEmpty, func(c *httpapi.Exchange, _ *wire.Fields) error { return h(c) })
}

// pageToken reads the parameter after, the position where a page starts. It cannot be combined with
// an offset.
func pageToken(p *wire.Fields, offset int) string {
	token := p.Text("after")
	if problem := entry.TextProblem(token); problem != "" {
		p.Reject("after", "%s", problem)
	}
	if token != "" && offset > 0 {
		p.Reject("after", "and offset exclude each other")
	}
	return token
}

// pageBounds reads the parameters limit and offset.
func pageBounds(p *wire.Fields, limit int) (size, offset int) {
	return p.Limit("limit", limit, 1, pageLimitMax), p.Int("offset", 0, 0, pageOffsetMax)
}

// wholeLimit reads the limit of a route whose response cannot report truncation. If the limit is
// too high, it adds a warning with the advice. The default is the maximum.
func wholeLimit(p *wire.Fields, most int, advice string) int {
	limit := p.Limit("limit", most, 1, most)
	if p.Clamped("limit", most, 1, most+1) > most {
		p.Warn(fmt.Sprintf("limit is cut to %d: %s", most, advice))
	}
	return limit
}
