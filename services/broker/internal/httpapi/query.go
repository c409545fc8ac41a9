package httpapi

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
)

// Page limits of the management routes.
const (
	pageLimitMax  = 1000
	pageOffsetMax = 1<<31 - 1
)

// query parses the query string. Unlike URL.Query, it reports malformed input instead of dropping
// it.
func query(c echo.Context) (url.Values, error) {
	q, err := url.ParseQuery(c.Request().URL.RawQuery)
	if err != nil {
		return nil, badRequest("bad query: " + strings.TrimPrefix(err.Error(), "invalid "))
	}
	return q, nil
}

// queryHandler serves a route that has parameters. Their names have been checked; it reads
// their values and then checks p.Err.
type queryHandler func(c echo.Context, p *wire.Fields) error

// withQuery reads the parameters for h, and reports the warnings with the response.
func (a *API) withQuery(names *wire.Names, h queryHandler) echo.HandlerFunc {
	return func(c echo.Context) error {
		values, err := query(c)
		if err != nil {
			return err
		}
		p := wire.ReadQuery(values, names)
		if err := p.Err(); err != nil {
			return err
		}
		c.Response().Before(func() { a.warn(c, p.Warnings()) })
		return h(c, p)
	}
}

var (
	noNames       = wire.NewNames()
	strictlyEmpty = noNames.Strict()
)

// ignoringQuery serves a route without parameters, and reports those that were sent.
func (a *API) ignoringQuery(h echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if c.Request().URL.RawQuery == "" {
			return h(c)
		}
		if values, err := query(c); err != nil {
			a.warn(c, wire.Warnings{"the query is malformed and is ignored"})
		} else {
			a.warn(c, wire.ReadQuery(values, noNames).Warnings())
		}
		return h(c)
	}
}

// rejectingQuery serves a route that deletes, seeks or replays. It rejects any parameter.
func (a *API) rejectingQuery(h echo.HandlerFunc) echo.HandlerFunc {
	return a.withQuery(strictlyEmpty, func(c echo.Context, _ *wire.Fields) error { return h(c) })
}

// rejectingBody serves a route that deletes or replays. It rejects any body other than {}, because
// a filter sent there would not be applied.
func (a *API) rejectingBody(h echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if c.Request().ContentLength != 0 {
			if err := a.withBody(c, func(body []byte) error { return wire.ReadOptionalObject(body, strictlyEmpty).Err() }); err != nil {
				return err
			}
		}
		return h(c)
	}
}

// pageToken reads the parameter after, the position where a page starts. It cannot be combined with
// an offset.
func pageToken(p *wire.Fields, offset int) string {
	token := p.Text("after")
	if problem := textProblem(token); problem != "" {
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

// popParameters reads the query of a pop and reports its warnings.
func (a *API) popParameters(c echo.Context) (wire.PopQuery, error) {
	text := c.Request().URL.RawQuery
	pop, ok := a.pops.Get(text)
	if !ok {
		values, err := query(c)
		if err != nil {
			return wire.PopQuery{}, err
		}
		if pop, err = wire.ReadPop(values, a.cfg.PopDefaults); err != nil {
			return wire.PopQuery{}, err
		}
		if !pop.Relative && len(c.Request().RequestURI) <= keptQueryBytes { // the cached strings keep the whole URI in memory
			a.pops.Add(text, pop)
		}
	}
	a.warn(c, pop.Warnings)
	return pop.Query, nil
}
