package routes

import (
	"context"
	"errors"
	"math"
	"net/http"
	"strconv"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/features/browse"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// Browser renders stored messages as JSON.
type Browser interface {
	Page(ctx context.Context, f store.MessageFilter) ([]byte, error)
	Search(ctx context.Context, f store.MessageFilter, c browse.Criteria) ([]byte, error)
	SearchAll(ctx context.Context, f store.MessageFilter, c browse.Criteria, from browse.Position) ([]byte, error)
	SearchPartitions(ctx context.Context, f store.MessageFilter, text string, from browse.Position) ([]byte, error)
	PartitionPage(ctx context.Context, r store.PartitionRange, c browse.Criteria) ([]byte, error)
	MessageAt(ctx context.Context, r store.PartitionRange) ([]byte, error)
	Message(ctx context.Context, tenant, partition uuid.UUID, txn string) ([]byte, error)
}

const (
	messagesLimitDefault = 200
	// messagesOffsetMax limits the offset, because every skipped row has to be read. Page tokens do
	// not have that cost.
	messagesOffsetMax = 10_000
)

func (a *api) addBrowseRoutes() {
	filters := func(more string) *wire.Names {
		return wire.NewNames("queue", "partition", "namespace", "ns", "task", "status", "from", "to", "limit", more, "after", "contains", "header")
	}
	a.readWith("/api/v1/messages", entry.Read, filters("offset").Ignoring("consumerGroup"), a.listMessages).Size = limits.Bulky
	a.readWith("/api/v1/messages/search", entry.Read, filters("transactionId"), a.searchMessages).Size = limits.Bulky
	a.readWith("/api/v1/partitions/messages", entry.Read, wire.NewNames("queue", "partition", "start", "limit", "contains", "header"), a.listPartitionMessages).Size = limits.Bulky
	a.readWith("/api/v1/partitions/messages/:offset", entry.Read, wire.NewNames("queue", "partition"), a.getPartitionMessage).Size = limits.Bulky
	a.read("/api/v1/messages/:partitionId/:transactionId", entry.Read, a.getMessage).Size = limits.Bulky
	a.Add(http.MethodDelete, "/api/v1/messages/:partitionId/:transactionId", entry.DeleteItem, rejectingQuery(rejectingBody(a.deleteDeadLetters)))
	a.Add(http.MethodPost, "/api/v1/messages/:partitionId/:transactionId/retry", entry.Replay, rejectingQuery(rejectingBody(a.retryDeadLetter)))
}

// listMessages handles GET /api/v1/messages.
func (a *api) listMessages(c *httpapi.Exchange, p *wire.Fields) error {
	f, criteria := messageFilter(c, p), searchCriteria(p)
	f.Offset = p.Int("offset", 0, 0, messagesOffsetMax)
	f.After = pageToken(p, f.Offset)
	for _, name := range []string{"contains", "header"} {
		if p.Given(name) && f.Offset > 0 {
			p.Reject(name, "and offset exclude each other: continue a search with after")
		}
	}
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "message list", func(ctx context.Context) (store.RawJSON, error) {
		if !criteria.Empty() {
			return a.Browser.Search(ctx, f, criteria)
		}
		return a.Browser.Page(ctx, f)
	})
}

// listPartitionMessages handles GET /api/v1/partitions/messages.
func (a *api) listPartitionMessages(c *httpapi.Exchange, p *wire.Fields) error {
	r, criteria := partitionRange(c, p), searchCriteria(p)
	r.Start = int64(p.Int("start", math.MaxInt, 0, math.MaxInt))
	r.Limit = p.Limit("limit", messagesLimitDefault, 1, pageLimitMax)
	if err := p.Err(); err != nil {
		return err
	}
	return a.lookup(c, "message list", func(ctx context.Context) (store.RawJSON, error) {
		return orNoPartition(a.Browser.PartitionPage(ctx, r, criteria))
	})
}

// getPartitionMessage handles GET /api/v1/partitions/messages/:offset.
func (a *api) getPartitionMessage(c *httpapi.Exchange, p *wire.Fields) error {
	r := partitionRange(c, p)
	var err error
	if r.Start, err = strconv.ParseInt(c.Param("offset"), 10, 64); err != nil || r.Start < 0 {
		p.Reject("offset", "must be a whole number from 0")
	}
	if err := p.Err(); err != nil {
		return err
	}
	return a.lookup(c, "message lookup", func(ctx context.Context) (store.RawJSON, error) {
		return orNoPartition(a.Browser.MessageAt(ctx, r))
	})
}

// partitionRange reads the required parameters queue and partition. They are not part of the path,
// where a browser would resolve names such as "..".
func partitionRange(c *httpapi.Exchange, p *wire.Fields) store.PartitionRange {
	for _, required := range []string{"queue", "partition"} {
		if !p.Given(required) {
			p.Reject(required, "is required")
		}
	}
	return store.PartitionRange{Tenant: c.Call.Tenant, Queue: p.Name("queue", wire.KindQueue), Partition: p.Name("partition", wire.KindPartition)}
}

// orNoPartition turns browse.ErrNoPartition into the error that the other routes use.
func orNoPartition(doc []byte, err error) (store.RawJSON, error) {
	if errors.Is(err, browse.ErrNoPartition) {
		return nil, admin.ErrNoPartition
	}
	return doc, err
}

func messageFilter(c *httpapi.Exchange, p *wire.Fields) store.MessageFilter {
	f := store.MessageFilter{
		Tenant:    c.Call.Tenant,
		Queue:     p.Name("queue", wire.KindQueue),
		Partition: p.Name("partition", wire.KindPartition),
		Namespace: p.Name("namespace", wire.KindNamespace),
		Task:      p.Name("task", wire.KindTask),
		Status:    p.Word("status", "pending", "processing", "completed", "failed", "dead_letter"),
		From:      p.Time("from"),
		To:        p.Time("to"),
		Limit:     p.Limit("limit", messagesLimitDefault, 1, pageLimitMax),
	}
	if f.Namespace == "" {
		f.Namespace = p.Name("ns", wire.KindNamespace)
	}
	return f
}

// getMessage handles GET /api/v1/messages/:partitionId/:transactionId.
func (a *api) getMessage(c *httpapi.Exchange) error {
	at, err := addressOf(c)
	if err != nil {
		return err
	}
	if !at.exists {
		return browse.ErrNotFound
	}
	return a.lookup(c, "message lookup", func(ctx context.Context) (store.RawJSON, error) {
		return a.Browser.Message(ctx, c.Call.Tenant, at.partition, at.txn)
	})
}

// address identifies a message. exists is false if the partition id is not a UUID.
type address struct {
	partitionID string // as it was sent
	partition   uuid.UUID
	txn         string
	exists      bool
}

func addressOf(c *httpapi.Exchange) (at address, err error) {
	if at.partitionID, err = name(c, "partitionId", wire.KindPartitionID); err != nil {
		return at, err
	}
	if at.txn, err = name(c, "transactionId", wire.KindTransactionID); err != nil {
		return at, err
	}
	id, err := uuid.Parse(at.partitionID)
	at.partition, at.exists = id, err == nil
	return at, nil
}
