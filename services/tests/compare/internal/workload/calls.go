package workload

import "context"

// Calls is a Queue that measures single database calls instead of taking a load.
type Calls interface {
	// MeasureCalls returns the cost of each call for Load.Batch partitions.
	MeasureCalls(ctx context.Context) ([]Call, error)
}

// Call compares one of Queen's procedures with a plain statement that makes the same writes.
type Call struct {
	Name      string `json:"name"`
	Procedure Cost   `json:"procedure"`
	Plain     Cost   `json:"plain"`
}

// Cost holds what one session spends per message.
type Cost struct {
	Postgres float64 `json:"postgres_us"`
	WAL      float64 `json:"wal_bytes"`
}
