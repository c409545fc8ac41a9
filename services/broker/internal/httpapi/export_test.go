package httpapi

// ParkAfter is how long a pop waits before its connection is parked.
const ParkAfter = parkAfter

// Parked returns the number of parked connections.
func (a *API) Parked() int {
	a.parking.mu.Lock()
	defer a.parking.mu.Unlock()
	return len(a.parking.conns)
}

// Limits of the cache of pop queries.
const (
	KeptQueries    = keptQueries
	KeptQueryBytes = keptQueryBytes
)

// Queries returns the number of cached pop queries.
func (a *API) Queries() int { return a.pops.Len() }

// ManagementCalls is how many calls of management routes use the database at once.
const ManagementCalls = managementCalls
