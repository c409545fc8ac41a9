package routes

import (
	"context"
	"strings"

	"github.com/queenmq/queen/pkg/headers"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/browse"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

// The limits of what a search looks for.
const (
	containsBytesMax = 1024
	headerBytesMax   = headers.MaxBytes + len(": ")
	pastedIDBytesMax = 2 * wire.MaxTransactionIDBytes // with room for what surrounds it
)

// searchMessages handles GET /api/v1/messages/search.
func (a *api) searchMessages(c *httpapi.Exchange, p *wire.Fields) error {
	f, criteria, from := messageFilter(c, p), searchCriteria(p), searchPosition(p)
	if criteria.TransactionID = searchText(p, "transactionId", pastedIDBytesMax); criteria.Empty() {
		p.Reject("transactionId", "or contains or header is required")
	}
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "message search", func(ctx context.Context) (store.RawJSON, error) {
		return a.Browser.SearchAll(ctx, f, criteria, from)
	})
}

// searchPartitions handles GET /api/v1/resources/partitions with contains.
func (a *api) searchPartitions(c *httpapi.Exchange, p *wire.Fields, text string) error {
	f := store.MessageFilter{Tenant: c.Call.Tenant, Queue: p.Name("queue", wire.KindQueue), Limit: p.Limit("limit", sortedPageDefault, 1, pageLimitMax)}
	from := searchPosition(p)
	if p.Given("name") {
		p.Reject("contains", "and name exclude each other")
	}
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "partition search", func(ctx context.Context) (store.RawJSON, error) {
		return a.Browser.SearchPartitions(ctx, f, text, from)
	})
}

// searchCriteria reads the parameters contains and header.
func searchCriteria(p *wire.Fields) browse.Criteria {
	return browse.Criteria{Contains: searchText(p, "contains", containsBytesMax), Header: searchText(p, "header", headerBytesMax)}
}

func searchText(p *wire.Fields, name string, maxBytes int) string {
	text := p.TextUpTo(name, maxBytes)
	switch problem := entry.TextProblem(text); {
	case problem != "":
		p.Reject(name, "must be text (%s)", problem)
	case text != "" && strings.TrimSpace(text) == "":
		p.Reject(name, "must have more than white space")
	}
	return text
}

// searchPosition reads the parameter after.
func searchPosition(p *wire.Fields) browse.Position {
	position, ok := browse.ParsePosition(p.Text("after"))
	if !ok {
		p.Reject("after", badToken)
	}
	return position
}
