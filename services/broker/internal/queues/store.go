package queues

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Stored holds the options that the broker acts on. A field is filled from the option that its JSON tag names.
type Stored struct {
	QueueSettings
	Fairness
}

// Fairness divides the partitions of a queue into shares, unless its Separator is empty. It is immutable.
type Fairness struct {
	Separator string         `json:"fairnessSeparator"`
	Weights   map[string]int `json:"fairnessWeights"`
}

// Equal reports whether both give the same shares the same weights.
func (f Fairness) Equal(other Fairness) bool {
	return f.Separator == other.Separator && (f.Separator == "" || maps.Equal(f.Weights, other.Weights))
}

// Database reads the options and the backlog of queues.
type Database struct{ DB *pgdb.DB }

// defaultLeaseTime is that of a queue whose column is NULL.
const defaultLeaseTime = 60

// QueueSettings implements SettingsStore.
func (d Database) QueueSettings(ctx context.Context, tenant uuid.UUID, queue string) (Stored, bool, error) {
	var options []byte
	s := Stored{QueueSettings: QueueSettings{LeaseTime: defaultLeaseTime}}
	err := sqlcall.For(d.DB, tenant).Row(ctx, "read queue settings", `SELECT r_id, r_options FROM queen.queue_settings_v2($1, $2)`,
		[]any{queue, tenant}, &s.ID, &options)
	if errors.Is(err, pgx.ErrNoRows) {
		return Stored{}, false, nil
	} else if err != nil {
		return Stored{}, false, err
	}
	if err := json.Unmarshal(options, &s); err != nil {
		return Stored{}, false, fmt.Errorf("decode queue settings: %w", err)
	}
	s.DedupWindow = max(s.DedupWindow, 0)
	return s, true, nil
}
