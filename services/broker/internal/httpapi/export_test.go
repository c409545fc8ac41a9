package httpapi

// ParkAfter is how long a pop waits before its connection is parked.
const ParkAfter = parkAfter

// Parked is how many connections are in the lot.
func (a *API) Parked() int {
	a.lot.mu.Lock()
	defer a.lot.mu.Unlock()
	return len(a.lot.spots)
}

// The bounds of the pop queries that are remembered.
const (
	KeptQueries    = keptQueries
	KeptQueryBytes = keptQueryBytes
)

// Queries is how many are remembered.
func (a *API) Queries() int { return a.pops.Len() }

// ManagementCalls is how many calls of management routes use the database at once.
const ManagementCalls = managementCalls
