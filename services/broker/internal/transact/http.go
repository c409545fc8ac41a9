package transact

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/kv"
	"github.com/queenmq/queen/services/broker/internal/features/timers"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/internal/wire"
)

// Build adds the route. Keys and timers in a transaction count against the same quotas as outside, but use the main pool.
func Build(c *core.Core, api *httpapi.API, keys *kv.Service, edge *timers.Edge) {
	s := New(Config{KV: c.Config.KV.KVLimits}, Deps{
		Store: c.Store, Packer: c.Packer, Settings: c.Settings, DeadLetters: c.Filer, Late: c.Acks.Late, Admission: c.Admission, Announcer: c.Announcer,
		Registry: c.Registry, Dedup: c.Dedup, Partitions: c.Partitions, Quota: c.Quotas, Timers: edge, CountKVOps: keys.CountTransactionOps,
		KeepFailed: c.Acks.KeepFailed, Backlog: c.Backlog, IDs: c.IDs, Counters: c.Counters, Meter: c.Meter("transact"), Logger: c.Logger,
	})
	(&Routes{API: api, Transactions: s}).Register()
}

// Routes serves the route of transactions.
type Routes struct {
	*httpapi.API
	Transactions Transactor
}

// Transactor runs transactions. It must not read payloads after it returns, because the next request reuses their buffer.
type Transactor interface {
	Run(ctx context.Context, tenant uuid.UUID, producerSub string, req wire.TxRequest) (wire.TxResponse, error)
}

// Register adds the route.
func (a *Routes) Register() {
	a.Add(http.MethodPost, "/api/v1/transaction", entry.Transact, a.transaction).Finding(httpapi.Named)
}

// transaction handles POST /api/v1/transaction. Its rejections use the same body format as its
// successful responses.
func (a *Routes) transaction(c *httpapi.Exchange) error {
	if problem := cmp.Or(httpapi.UnsupportedCondition(c), httpapi.UnwantedQuery(c)); problem != "" {
		return rejectTransaction(c, wire.Invalid("%s", problem))
	}
	carried := a.TraceContext(c)
	body, err := c.ItemsBody(carried.Size())
	if err != nil {
		return err
	}
	req, w, err := wire.ReadTransaction(body)
	if err != nil {
		return rejectTransaction(c, err)
	}
	c.Warn(w)
	core.DescribeEach(c.Ctx(), req.Ops, func(op *wire.TxOp) core.Traffic { return core.Traffic{Queue: op.Push.Queue, Messages: 1} })
	for i := range req.Ops {
		if op := &req.Ops[i]; op.Kind == wire.TxPush {
			carried.AddTo(&op.Push)
		}
	}
	req.Digests = digestsOf(&req, body, a.Gate.DigestKeys)
	ctx := c.Ctx()
	if err := c.Call.AdmitTransaction(ctx, &req); err != nil {
		return rejectTransaction(c, err)
	}
	result, err := a.Transactions.Run(ctx, c.Call.Tenant, c.Call.Subject, req)
	if err != nil {
		return rejectTransaction(c, err)
	}
	return c.Respond(http.StatusOK, wire.AppendTxResponse(nil, result))
}

// rejectTransaction writes the response for a malformed transaction, or for one whose key or timer
// operations are currently not allowed. It returns any other error unchanged.
func rejectTransaction(c *httpapi.Exchange, err error) error {
	var malformed *wire.Error
	var rejection *wire.RejectionError
	var resp wire.TxResponse
	switch {
	case errors.As(err, &malformed):
		resp.Reason, resp.Error = wire.ReasonBadRequest, malformed.Text
	case errors.As(err, &rejection):
		resp.Reason, resp.Error, resp.Detail = rejection.Code, rejection.Code, rejection.Detail
		c.SetRetryAfter(rejection)
	default:
		return err
	}
	status := httpapi.StatusOf(err)
	id, err := uuid.NewV7()
	if err != nil {
		return err
	}
	resp.TransactionID = id.String()
	return c.Respond(status, wire.AppendTxResponse(nil, resp))
}
