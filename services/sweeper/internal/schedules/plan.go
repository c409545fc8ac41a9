package schedules

import (
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/cron"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
)

// A schedule that cannot be fired is tried again after half the time that it has been due, within
// these bounds.
const (
	minRetry = time.Second
	maxRetry = time.Minute
)

// plan decides what becomes of the first due schedules whose payloads fit into a step.
func plan(due []store.DueSchedule) []store.ScheduleFire {
	fires := make([]store.ScheduleFire, 0, len(due))
	known, size := instants{}, 0
	for i := range due {
		d := &due[i]
		next, err := known.next(d)
		if d.MissingKey != "" {
			err = fmt.Errorf("the payload needs the encryption key %s, which the sweeper does not have", d.MissingKey)
		}
		if err != nil {
			wait := min(max(d.Now.Sub(d.DueAt)/2, minRetry), maxRetry)
			fires = append(fires, store.ScheduleFire{At: d.Now.Add(wait), Error: err.Error()})
			continue
		}
		if size += d.Bytes; size > stepBytes && i > 0 {
			break
		}
		id := uuid.Must(uuid.NewV7()) // crypto/rand never fails
		fires = append(fires, store.ScheduleFire{At: next, MessageID: id, TransactionID: transactionID(d.Key, d.DueAt)})
	}
	return fires
}

// instants holds the next instant by cron expression and zone for one step, because schedules that are
// due together tend to share both.
type instants map[[2]string]time.Time

// next returns a schedule's first instant after the database's time.
func (known instants) next(d *store.DueSchedule) (time.Time, error) {
	if d.EveryMs > 0 {
		// Counting from the due instant keeps lateness from accumulating.
		every := time.Duration(d.EveryMs) * time.Millisecond
		return d.Now.Add(every - d.Now.Sub(d.DueAt)%every), nil
	}
	timing := [2]string{d.Cron, d.Timezone}
	if at, ok := known[timing]; ok {
		return at, nil
	}
	expression, err := cron.Parse(d.Cron)
	if err != nil {
		return time.Time{}, fmt.Errorf("cron: %w", err)
	}
	zone, err := cron.Zone(d.Timezone)
	if err != nil {
		return time.Time{}, err
	}
	known[timing] = expression.Next(d.Now, zone)
	return known[timing], nil
}

// transactionID names the message of an instant. Consumers ack with it, so a key that would make it
// invalid is replaced by its SHA-256.
func transactionID(key string, at time.Time) string {
	instant := at.UTC().Format("2006-01-02T15:04:05.000Z")
	id := "schedule:" + key + ":" + instant
	if wire.CheckName(wire.KindTransactionID, id) != nil {
		return fmt.Sprintf("schedule:%x:%s", sha256.Sum256([]byte(key)), instant)
	}
	return id
}
