package httpapi

import (
	"net/url"
	"strings"

	"github.com/queenmq/queen/services/broker/internal/entry"
)

// QueueRule says how the queues of a route are found, for a caller that is limited to some. Such a caller cannot use a
// route without a rule. A route with :queue in its path has the rule Named, and a public one NoQueues.
type QueueRule int

// The rules.
const (
	// Named routes have their queues checked: by the guard if the path names one, and otherwise by their handlers.
	Named QueueRule = iota + 1
	// Listed routes call only procedures that apply queen.listed_queues_v1, within the caller's Scope.
	Listed
	// NoQueues routes show and change nothing of any queue.
	NoQueues
	// AllQueues routes cover a whole tenant or installation, so they are forbidden.
	AllQueues
)

// Finding declares the route's rule.
func (r *Route) Finding(rule QueueRule) *Route {
	r.Queues = rule
	return r
}

const queueParam = "/:queue"

// impliedRule returns the rule that follows from a path and an operation, or 0.
func impliedRule(path string, op *entry.Operation) QueueRule {
	switch {
	case op.AllTenants:
		return AllQueues
	case op.Public:
		return NoQueues
	case strings.Contains(path, queueParam):
		return Named
	}
	return 0
}

// applyQueueRule is the part of the guard for a caller that is limited to some queues.
func (c *Exchange) applyQueueRule(r *Route) error {
	if r.Queues != Named && r.Queues != Listed && r.Queues != NoQueues {
		return entry.ErrAllQueues
	}
	if !strings.Contains(r.Path, queueParam) {
		return nil
	}
	queue, _ := url.PathUnescape(c.Param("queue")) // no list has the empty name
	return c.Call.CheckQueues(queue)
}
