package store

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// TimersApplied is the outcome of timer operations.
type TimersApplied struct {
	Results json.RawMessage // an array, by position
	// Next is the earliest delivery time among the scheduled timers, or zero if there are none. The
	// broker uses it to wake a sweeper.
	Next time.Time
	// Statuses holds the status of each result: scheduled, rescheduled, cancelled, absent or
	// too_late.
	Statuses []string
}

// ParseTimersApplied extracts the statuses and the earliest delivery time from the results.
func ParseTimersApplied(text []byte) (TimersApplied, error) {
	var results []struct {
		Status    string    `json:"status"`
		DeliverAt time.Time `json:"deliverAt"` // scheduled and rescheduled only
	}
	if err := json.Unmarshal(text, &results); err != nil {
		return TimersApplied{}, fmt.Errorf("timer operations: %w: %w", sqlcall.ErrUnreadable, err)
	}
	out := TimersApplied{Results: text, Statuses: make([]string, len(results))}
	for i, r := range results {
		out.Statuses[i] = r.Status
		if at := r.DeliverAt; !at.IsZero() && (out.Next.IsZero() || at.Before(out.Next)) {
			out.Next = at
		}
	}
	return out, nil
}
