package tenants

// ConflictError rejects a change that the state of the tenant does not allow.
type ConflictError struct{ Code, Text, Detail string }

// Error implements error.
func (e *ConflictError) Error() string { return e.Text }

var errResumed = &ConflictError{
	"tenant_resumed", "another request resumed the tenant during the suspension", "its writes may still commit; repeat the suspension if you still want it",
}

// conflicts holds the error for each state or cause that the database reports as an obstacle.
var conflicts = map[string]error{
	"active": &ConflictError{"tenant_not_suspended", "the tenant is not suspended", "only a suspended tenant can be erased; suspend it first"},
	"suspending": &ConflictError{
		"tenant_not_suspended", "the tenant is not suspended yet", "a transaction may still write for it; repeat the suspension until it succeeds",
	},
	"erasing": &ConflictError{"tenant_erasing", "the tenant is being erased", "it can be resumed, without data, once a maintainer has finished the erasure"},
	"split":   &ConflictError{"tenant_in_split", "a split has suspended the tenant", "finish or abandon the split with queen-broker split"},
	"otherCell": &ConflictError{
		"tenant_in_other_cell", "the tenant lives in another cell",
		"resuming it here would deliver its messages and fire its timers in both cells; use force=true only if the other cell no longer serves it",
	},
}
