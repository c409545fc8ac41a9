package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// Consumers repeat the same query, so up to keptQueries parsed queries are cached. Requests longer
// than keptQueryBytes are not cached.
const (
	keptQueries    = 1024
	keptQueryBytes = 256
)

// Query parses the query string. Unlike URL.Query, it reports malformed input instead of dropping it.
func (c *Exchange) Query() (url.Values, error) {
	q, err := url.ParseQuery(c.Request().URL.RawQuery)
	if err != nil {
		return nil, wire.Invalid("bad query: %s", strings.TrimPrefix(err.Error(), "invalid "))
	}
	return q, nil
}

// PopQuery reads the query of a pop and reports its warnings.
func (c *Exchange) PopQuery() (wire.PopQuery, error) {
	text := c.Request().URL.RawQuery
	pop, ok := c.api.pops.Get(text)
	if !ok {
		values, err := c.Query()
		if err != nil {
			return wire.PopQuery{}, err
		}
		if pop, err = wire.ReadPop(values, c.api.PopDefaults); err != nil {
			return wire.PopQuery{}, err
		}
		if !pop.Relative && len(c.Request().RequestURI) <= keptQueryBytes { // the cached strings keep the whole URI in memory
			c.api.pops.Add(text, pop)
		}
	}
	c.Warn(pop.Warnings)
	return pop.Query, nil
}

// Page limits of the management routes.
const (
	PageLimitMax  = 1000
	PageOffsetMax = 1<<31 - 1
)

// QueryHandler serves a route that has parameters. Their names have been checked; it reads
// their values and then checks p.Err.
type QueryHandler func(c *Exchange, p *wire.Fields) error

// WithQuery reads the parameters for h. It rejects an unknown one, except that a request which only reads gets a warning.
func WithQuery(names *wire.Names, h QueryHandler) Handler {
	lenient := names.Lenient()
	return func(c *Exchange) error {
		values, err := c.Query()
		if err != nil {
			return err
		}
		known := names
		if method := c.Request().Method; method == http.MethodGet || method == http.MethodHead {
			known = lenient
		}
		p := wire.ReadQuery(values, known)
		if err := p.Err(); err != nil {
			return err
		}
		// An empty list would hide the mistake.
		if queue := values.Get(wire.KindQueue); queue != "" && !c.Call.Queues.Has(queue) {
			return c.Call.CheckQueues(queue)
		}
		c.Response().Before(func() { c.Warn(p.Warnings()) })
		return h(c, p)
	}
}

var noNames = wire.NewNames()

// RejectingQuery serves a route that has no parameters.
func RejectingQuery(h Handler) Handler {
	check := WithQuery(noNames, func(c *Exchange, _ *wire.Fields) error { return h(c) })
	return func(c *Exchange) error {
		if c.Request().URL.RawQuery == "" {
			return h(c)
		}
		return check(c)
	}
}

// PageToken reads the parameter after, the position where a page starts. It cannot be combined with
// an offset.
func PageToken(p *wire.Fields, offset int) string {
	token := p.Text("after")
	if problem := entry.TextProblem(token); problem != "" {
		p.Reject("after", "%s", problem)
	}
	if token != "" && offset > 0 {
		p.Reject("after", "and offset exclude each other")
	}
	return token
}

// PageBounds reads the parameters limit and offset.
func PageBounds(p *wire.Fields, limit int) (size, offset int) {
	return p.Limit("limit", limit, 1, PageLimitMax), p.Int("offset", 0, 0, PageOffsetMax)
}

// WholeLimit reads the limit of a route whose response cannot report truncation. If the limit is
// too high, it adds a warning with the advice. The default is the maximum.
func WholeLimit(p *wire.Fields, most int, advice string) int {
	limit := p.Limit("limit", most, 1, most)
	if p.Clamped("limit", most, 1, most+1) > most {
		p.Warn(fmt.Sprintf("limit is cut to %d: %s", most, advice))
	}
	return limit
}

const (
	// PageDefault is the page size of the lists of queues, partitions, groups and cursors.
	PageDefault = 100
	// BadToken rejects the parameter after.
	BadToken = `must be the "next" of an earlier page`
)

// SortedPage reads the parameters limit and after and, if the list has several orders, sort. The
// first order is the default.
func SortedPage(p *wire.Fields, sorts ...string) store.SortedPage {
	page := store.SortedPage{Limit: p.Limit("limit", PageDefault, 1, PageLimitMax)}
	if len(sorts) > 0 {
		page.Sort = cmp.Or(p.Word("sort", sorts...), sorts[0])
	}
	if token := PageToken(p, 0); token != "" {
		rank, after, found := strings.Cut(token, ".")
		n, err := strconv.ParseInt(rank, 10, 64)
		if err != nil || !found {
			p.Reject("after", BadToken)
		}
		page.Rank, page.After = n, after
	}
	return page
}

// NameFilter reads the parameter name, which holds part of a name.
func NameFilter(p *wire.Fields) string {
	text := p.Text("name")
	if problem := entry.TextProblem(text); problem != "" {
		p.Reject("name", "%s", problem)
	}
	return text
}
