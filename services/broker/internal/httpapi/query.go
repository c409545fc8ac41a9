package httpapi

import (
	"net/url"
	"strings"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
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
		return nil, entry.Invalid("bad query: %s", strings.TrimPrefix(err.Error(), "invalid "))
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
