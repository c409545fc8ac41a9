package tenants

import "github.com/queenmq/queen/services/broker/internal/entry"

var errResumed = conflict(
	"tenant_resumed", "another request resumed the tenant during the suspension", "its writes may still commit; repeat the suspension if you still want it",
)

// conflicts holds the error for each state or cause that the database reports as an obstacle.
var conflicts = map[string]error{
	"active": conflict("tenant_not_suspended", "the tenant is not suspended", "only a suspended tenant can be erased; suspend it first"),
	"suspending": conflict(
		"tenant_not_suspended", "the tenant is not suspended yet", "a transaction may still write for it; repeat the suspension until it succeeds",
	),
	"erasing": conflict("tenant_erasing", "the tenant is being erased", "it can be resumed, without data, once a maintainer has finished the erasure"),
	"split":   conflict("tenant_in_split", "a split has suspended the tenant", "finish or abandon the split with queen-broker split"),
	"otherCell": conflict(
		"tenant_in_other_cell", "the tenant lives in another cell",
		"resuming it here would deliver its messages and fire its timers in both cells; use force=true only if the other cell no longer serves it",
	),
}

// conflict rejects a change that the state of the tenant does not allow.
func conflict(code, text, detail string) error {
	return &entry.Error{Kind: entry.KindConflict, Code: code, Text: text, Detail: detail}
}
