package app

import "github.com/queenmq/queen/services/broker/internal/limits"

// followSuspensions brings what the engine holds in memory in line with a change of the suspended tenants.
func (e *engine) followSuspensions(was, is *limits.Suspended) {
	e.pops.WakeTenants(is.Tenants)
	e.ephemeral.DeleteTenants(is.Erased)
	for tenant := range was.Erased {
		if !is.Tenants[tenant] { // it starts again without queues, and no hint has named the deleted ones
			e.forgetDatabase()
			return
		}
	}
}
