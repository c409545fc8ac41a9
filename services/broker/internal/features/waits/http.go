package waits

import (
	"math"
	"net/http"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/internal/wire"
)

const (
	defaultTimeoutMs = 30_000
	maxTimeoutMs     = 3_600_000
)

// Build returns the Service and adds its route.
func Build(c *core.Core, api *httpapi.API) *Service {
	s := New(c)
	c.Announcer.Progress = s.registry.announce
	(&Routes{API: api, Waits: s}).Register()
	return s
}

// Routes serves the route of waits.
type Routes struct {
	*httpapi.API
	Waits *Service
}

// Register adds the route.
func (a *Routes) Register() {
	a.Add(http.MethodPost, "/api/v1/consumer-groups/:group/queues/:queue/wait", entry.Wait, httpapi.RejectingQuery(a.wait))
}

// wait handles POST /api/v1/consumer-groups/:group/queues/:queue/wait.
func (a *Routes) wait(c *httpapi.Exchange) error {
	group, queue, err := httpapi.PathGroupAndQueue(c)
	if err != nil {
		return err
	}
	req, err := httpapi.ParseStrict(c, readRequest)
	if err != nil {
		return err
	}
	c.ReleaseBody()
	req.Queue, req.Group = queue, group
	result, err := a.Waits.Wait(c.Ctx(), c.Call, req)
	a.Server.CloseIfLeaving(c.Response()) // checked again, because the request has waited
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, result)
}

// requestNames is strict, because a misspelled member would change what the request waits for.
var requestNames = wire.NewNames(wire.KindPartition, "partitionId", "offset", "timeout", "resume", wire.MemberOrdered).
	Mistake("timeoutMs", "timeout").Mistake("maxWaitMs", "timeout").Strict()

func readRequest(body []byte) (req Request, _ error) {
	f := wire.ReadOptionalObject(body, requestNames)
	req.Partition = f.Name(wire.KindPartition, wire.KindPartition)
	if f.Given("partitionId") {
		id, err := uuid.Parse(f.Text("partitionId"))
		if req.PartitionID = &id; err != nil {
			f.Invalid("partitionId", "the UUID from the result of a push")
		}
	} else if f.Has("partitionId") && !f.Has(wire.KindPartition) {
		// It was probably copied from a push without an offset, and the whole queue can be completed without that message.
		f.Reject("partitionId", "is null, as for a message that is delayed or buffered; leave it out to wait for the whole queue")
	}
	if f.Given("offset") {
		// The highest offset leaves room for the end of a range in SQL.
		if req.Offset = new(int64(f.Int("offset", 0, 0, math.MaxInt-1))); req.Partition == "" && req.PartitionID == nil {
			f.Reject("offset", "needs a `partition` or a `partitionId`")
		}
	}
	if req.Unordered = !f.Bool(wire.MemberOrdered, true); req.Offset == nil && f.Given(wire.MemberOrdered) {
		f.Reject(wire.MemberOrdered, "is allowed only with an `offset`; any other wait covers all messages")
	}
	if f.Given("resume") {
		if req.Resume = parseResume(f.Text("resume")); req.Resume == nil {
			f.Invalid("resume", "the text from the response to an earlier request of this wait")
		}
	}
	req.Timeout = time.Duration(f.Int("timeout", defaultTimeoutMs, 0, maxTimeoutMs)) * time.Millisecond
	return req, f.Err()
}
