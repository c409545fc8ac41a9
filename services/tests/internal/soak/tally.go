package soak

import (
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

// Result is the outcome of a run.
type Result struct {
	OK      bool    `json:"ok"`
	Seconds float64 `json:"seconds"`

	Pushed       int64 `json:"pushed"`       // confirmed as stored
	Delivered    int64 `json:"delivered"`    // summed over groups, without redeliveries
	Acknowledged int64 `json:"acknowledged"` // summed over groups
	Rest         int64 `json:"rest"`         // stored and not yet acknowledged

	Lost        int64 `json:"lost"`        // stored and never delivered to a group
	OutOfOrder  int64 `json:"outOfOrder"`  // deliveries with a gap or in the wrong order
	Duplicates  int64 `json:"duplicates"`  // delivered again although no lease had ended
	Redelivered int64 `json:"redelivered"` // delivered again after a lease ended
	Reclaimed   int64 `json:"reclaimed"`   // messages with a deliveryAttempt above 1, even if the first delivery never arrived
	Unanswered  int64 `json:"unanswered"`  // requests that timed out after retries

	Timers   Timers   `json:"timers"`
	Counters Counters `json:"counters"`

	// Responses counts responses by request kind and status. Errors counts transport errors by
	// request kind and error kind. Both include retried attempts.
	Responses map[string]map[string]int64 `json:"answers"`
	Errors    map[string]map[string]int64 `json:"errors"`
	// Deferred counts retryable responses by reason.
	Deferred map[string]int64 `json:"deferred"`
	// Unexpected counts outcomes that clients do not retry automatically.
	Unexpected map[string]int64 `json:"unexpected"`
	// SlowestMS is the longest time from the first attempt to the response.
	SlowestMS map[string]int64 `json:"slowestMs"`
	// Incidents describes the first transport errors, and Problems the first violations.
	Incidents []string `json:"incidents"`
	Problems  []string `json:"problems"`
}

// Timers counts the scheduled messages. They are checked like all other messages.
type Timers struct {
	Scheduled int64 `json:"scheduled"`
	Delivered int64 `json:"delivered"`
}

// Counters counts the increments of the key.
type Counters struct {
	Answered int64 `json:"answered"`
	Unknown  int64 `json:"unknown"` // sent without a response
	Value    int64 `json:"value"`
}

// maxProblems is the maximum number of incidents and problems that are described.
const maxProblems = 20

// tally accumulates the counts of a run.
type tally struct {
	pushed, delivered, acknowledged    atomic.Int64
	lost, outOfOrder                   atomic.Int64
	duplicates, redelivered, reclaimed atomic.Int64
	unanswered                         atomic.Int64
	scheduled, fired, done             atomic.Int64 // timers
	incremented, unknown, value        atomic.Int64

	mu         sync.Mutex // protects the fields below
	responses  map[string]map[string]int64
	errors     map[string]map[string]int64
	unexpected map[string]int64
	later      map[string]int64
	slowest    map[string]int64
	incidents  []string
	problems   []string
	began      time.Time
}

func newTally() *tally {
	return &tally{
		responses: map[string]map[string]int64{}, errors: map[string]map[string]int64{},
		unexpected: map[string]int64{}, later: map[string]int64{}, slowest: map[string]int64{}, incidents: []string{}, problems: []string{}, began: time.Now(),
	}
}

func count(m map[string]map[string]int64, what, kind string) {
	if m[what] == nil {
		m[what] = map[string]int64{}
	}
	m[what][kind]++
}

func (t *tally) responded(what string, status int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	count(t.responses, what, fmt.Sprint(status))
}

func (t *tally) failed(what, kind string, format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	count(t.errors, what, kind)
	if len(t.incidents) < maxProblems {
		t.incidents = append(t.incidents, fmt.Sprintf("%6.2fs %s %s: ", time.Since(t.began).Seconds(), what, kind)+fmt.Sprintf(format, args...))
	}
}

func (t *tally) deferred(why string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.later[why]++
}

func (t *tally) took(what string, d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.slowest[what] = max(t.slowest[what], d.Milliseconds())
}

// unexpectedly records an outcome that clients do not retry automatically.
func (t *tally) unexpectedly(what, format string, args ...any) {
	t.mu.Lock()
	t.unexpected[what]++
	t.mu.Unlock()
	t.problem(what+": "+format, args...)
}

func (t *tally) missed(n int, format string, args ...any) { t.wrong(&t.lost, n, format, args...) }

func (t *tally) disordered(n int, format string, args ...any) {
	t.wrong(&t.outOfOrder, n, format, args...)
}

func (t *tally) duplicated(n int, format string, args ...any) {
	t.wrong(&t.duplicates, n, format, args...)
}

func (t *tally) wrong(counter *atomic.Int64, n int, format string, args ...any) {
	counter.Add(int64(n))
	t.problem(format, args...)
}

func (t *tally) problem(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.problems) < maxProblems {
		t.problems = append(t.problems, fmt.Sprintf(format, args...))
	}
}

// result returns a snapshot of the counts.
func (t *tally) result() Result {
	v := Result{
		Pushed: t.pushed.Load(), Delivered: t.delivered.Load(), Acknowledged: t.acknowledged.Load(),
		Lost: t.lost.Load(), OutOfOrder: t.outOfOrder.Load(), Duplicates: t.duplicates.Load(),
		Redelivered: t.redelivered.Load(), Reclaimed: t.reclaimed.Load(), Unanswered: t.unanswered.Load(),
		Timers:    Timers{Scheduled: t.scheduled.Load(), Delivered: t.fired.Load()},
		Counters:  Counters{Answered: t.incremented.Load(), Unknown: t.unknown.Load(), Value: t.value.Load()},
		Responses: map[string]map[string]int64{}, Errors: map[string]map[string]int64{},
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for what, m := range t.responses {
		v.Responses[what] = maps.Clone(m)
	}
	for what, m := range t.errors {
		v.Errors[what] = maps.Clone(m)
	}
	v.Unexpected, v.Deferred, v.SlowestMS = maps.Clone(t.unexpected), maps.Clone(t.later), maps.Clone(t.slowest)
	v.Incidents = append([]string{}, t.incidents...)
	v.Problems = append([]string{}, t.problems...)
	v.OK = v.Lost == 0 && v.OutOfOrder == 0 && v.Duplicates == 0 && v.Unanswered == 0 && len(v.Unexpected) == 0
	return v
}
