package browse

import (
	"context"
	"encoding/json"
	"math"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/headers"
	"github.com/queenmq/queen/services/internal/wire"
)

// Build adds the routes.
func Build(c *core.Core, api *httpapi.API) {
	s := New(Config{PreviewBytes: c.Config.Browse.PreviewBytes}, Deps{Store: NewStore(c.DB.DB), Reader: c.Reader, Keys: c.Keys, Logger: c.Logger})
	db := Database{c.DB.DB}
	(&Routes{API: api, Browser: s, Traces: db, Store: db, Settings: c.Settings, Partitions: c.Partitions, Tenancy: c.Config.Security.Tenancy()}).Register()
}

// Routes serves the routes that show messages, find partitions, and record and show traces.
type Routes struct {
	*httpapi.API
	Browser Browser
	Traces  Traces
	Store   Database
	Tenancy bool
	// Settings and Partitions tell which traces to encrypt. They may be nil.
	Settings   *queues.Settings
	Partitions *queues.Partitions
}

// Browser renders stored messages as JSON.
type Browser interface {
	Page(ctx context.Context, f MessageFilter) ([]byte, error)
	Search(ctx context.Context, f MessageFilter, c Criteria) ([]byte, error)
	SearchAll(ctx context.Context, f MessageFilter, c Criteria, from Position) ([]byte, error)
	SearchPartitions(ctx context.Context, f MessageFilter, text string, from Position) ([]byte, error)
	PartitionPage(ctx context.Context, r PartitionRange, c Criteria) ([]byte, error)
	MessageAt(ctx context.Context, r PartitionRange) ([]byte, error)
	Message(ctx context.Context, tenant, partition uuid.UUID, txn string) ([]byte, error)
}

const (
	messagesLimitDefault = 200
	// messagesOffsetMax limits the offset, because every skipped row has to be read. Page tokens do
	// not have that cost.
	messagesOffsetMax = 10_000
)

// Register adds the routes.
func (a *Routes) Register() {
	filters := func(more string) *wire.Names {
		return wire.NewNames("queue", "partition", "namespace", "ns", "task", "status", "from", "to", "limit", more, "after", "contains", "header")
	}
	a.ReadWith("/api/v1/messages", entry.Read, filters("offset").Ignoring("consumerGroup"), a.listMessages).Finding(httpapi.Listed).Size = limits.Bulky
	a.ReadWith("/api/v1/messages/search", entry.Read, filters("transactionId"), a.searchMessages).Finding(httpapi.Listed).Size = limits.Bulky
	a.ReadWith("/api/v1/partitions/messages", entry.Read, wire.NewNames("queue", "partition", wire.MemberOrdered, "start", "limit", "contains", "header"), a.listPartitionMessages).Finding(httpapi.Named).Size = limits.Bulky
	a.ReadWith("/api/v1/partitions/messages/:offset", entry.Read, wire.NewNames("queue", "partition", wire.MemberOrdered), a.getPartitionMessage).Finding(httpapi.Named).Size = limits.Bulky
	a.Read("/api/v1/messages/:partitionId/:transactionId", entry.Read, a.getMessage).Finding(httpapi.Named).Size = limits.Bulky
	a.ReadWith("/api/v1/resources/partitions", entry.Read, wire.NewNames("name", "contains", "queue", "limit", "after"), a.partitionPage).Finding(httpapi.Listed)
	a.addTraceRoutes()
}

// listMessages handles GET /api/v1/messages.
func (a *Routes) listMessages(c *httpapi.Exchange, p *wire.Fields) error {
	f, criteria := messageFilter(c, p), searchCriteria(p)
	f.Offset = p.Int("offset", 0, 0, messagesOffsetMax)
	f.After = httpapi.PageToken(p, f.Offset)
	for _, name := range []string{"contains", "header"} {
		if p.Given(name) && f.Offset > 0 {
			p.Reject(name, "and offset exclude each other: continue a search with after")
		}
	}
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("message list", func(ctx context.Context) (json.RawMessage, error) {
		if !criteria.Empty() {
			return a.Browser.Search(ctx, f, criteria)
		}
		return a.Browser.Page(ctx, f)
	})
}

// listPartitionMessages handles GET /api/v1/partitions/messages.
func (a *Routes) listPartitionMessages(c *httpapi.Exchange, p *wire.Fields) error {
	r, criteria := partitionRange(c, p), searchCriteria(p)
	r.Start = int64(p.Int("start", math.MaxInt, 0, math.MaxInt))
	r.Limit = p.Limit("limit", messagesLimitDefault, 1, httpapi.PageLimitMax)
	if err := p.Err(); err != nil {
		return err
	}
	return c.Lookup("message list", func(ctx context.Context) (json.RawMessage, error) {
		return a.Browser.PartitionPage(ctx, r, criteria)
	})
}

// getPartitionMessage handles GET /api/v1/partitions/messages/:offset.
func (a *Routes) getPartitionMessage(c *httpapi.Exchange, p *wire.Fields) error {
	r := partitionRange(c, p)
	var err error
	if r.Start, err = strconv.ParseInt(c.Param("offset"), 10, 64); err != nil || r.Start < 0 {
		p.Reject("offset", "must be a whole number from 0")
	}
	if err := p.Err(); err != nil {
		return err
	}
	return c.Lookup("message lookup", func(ctx context.Context) (json.RawMessage, error) {
		return a.Browser.MessageAt(ctx, r)
	})
}

// partitionRange reads the required parameters queue and partition. They are not part of the path,
// where a browser would resolve names such as "..".
func partitionRange(c *httpapi.Exchange, p *wire.Fields) PartitionRange {
	for _, required := range []string{"queue", "partition"} {
		if !p.Given(required) {
			p.Reject(required, "is required")
		}
	}
	queue := p.Name("queue", wire.KindQueue)
	p.Fail(c.Call.CheckQueues(queue))
	return PartitionRange{Tenant: c.Call.Tenant, Queue: queue, Partition: p.Log(p.Name("partition", wire.KindPartition))}
}

func messageFilter(c *httpapi.Exchange, p *wire.Fields) MessageFilter {
	f := MessageFilter{
		Scope:     c.Call.Scope(),
		Queue:     p.Name("queue", wire.KindQueue),
		Partition: p.Name("partition", wire.KindPartition),
		Namespace: p.Name("namespace", wire.KindNamespace),
		Task:      p.Name("task", wire.KindTask),
		Status:    p.Word("status", "pending", "processing", "completed", "failed", "dead_letter"),
		From:      p.Time("from"),
		To:        p.Time("to"),
		Limit:     p.Limit("limit", messagesLimitDefault, 1, httpapi.PageLimitMax),
	}
	if f.Namespace == "" {
		f.Namespace = p.Name("ns", wire.KindNamespace)
	}
	return f
}

// getMessage handles GET /api/v1/messages/:partitionId/:transactionId.
func (a *Routes) getMessage(c *httpapi.Exchange) error {
	at, err := httpapi.PathAddress(c)
	if err != nil {
		return err
	}
	if !at.Exists {
		return ErrNotFound
	}
	return c.Lookup("message lookup", func(ctx context.Context) (json.RawMessage, error) {
		return a.Browser.Message(ctx, c.Call.Tenant, at.Partition, at.TransactionID)
	})
}

// partitionPage handles GET /api/v1/resources/partitions.
func (a *Routes) partitionPage(c *httpapi.Exchange, p *wire.Fields) error {
	if text := searchText(p, "contains", containsBytesMax); text != "" {
		return a.searchPartitions(c, p, text)
	}
	queue, prefix, page := p.Name("queue", wire.KindQueue), p.Name("name", wire.KindPartition), httpapi.SortedPage(p)
	if queue == "" && prefix == "" {
		p.Reject("name", "or queue is required")
	}
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("partition search", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.PartitionPage(ctx, c.Call.Scope(), queue, prefix, page)
	})
}

// The limits of what a search looks for.
const (
	containsBytesMax = 1024
	headerBytesMax   = headers.MaxBytes + len(": ")
	pastedIDBytesMax = 2 * wire.MaxTransactionIDBytes // with room for what surrounds it
)

// searchMessages handles GET /api/v1/messages/search.
func (a *Routes) searchMessages(c *httpapi.Exchange, p *wire.Fields) error {
	f, criteria, from := messageFilter(c, p), searchCriteria(p), searchPosition(p)
	if criteria.TransactionID = searchText(p, "transactionId", pastedIDBytesMax); criteria.Empty() {
		p.Reject("transactionId", "or contains or header is required")
	}
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("message search", func(ctx context.Context) (json.RawMessage, error) {
		return a.Browser.SearchAll(ctx, f, criteria, from)
	})
}

// searchPartitions handles GET /api/v1/resources/partitions with contains.
func (a *Routes) searchPartitions(c *httpapi.Exchange, p *wire.Fields, text string) error {
	f := MessageFilter{Scope: c.Call.Scope(), Queue: p.Name("queue", wire.KindQueue), Limit: p.Limit("limit", httpapi.PageDefault, 1, httpapi.PageLimitMax)}
	from := searchPosition(p)
	if p.Given("name") {
		p.Reject("contains", "and name exclude each other")
	}
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("partition search", func(ctx context.Context) (json.RawMessage, error) {
		return a.Browser.SearchPartitions(ctx, f, text, from)
	})
}

// searchCriteria reads the parameters contains and header.
func searchCriteria(p *wire.Fields) Criteria {
	return Criteria{Contains: searchText(p, "contains", containsBytesMax), Header: searchText(p, "header", headerBytesMax)}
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
func searchPosition(p *wire.Fields) Position {
	position, ok := ParsePosition(p.Text("after"))
	if !ok {
		p.Reject("after", httpapi.BadToken)
	}
	return position
}
