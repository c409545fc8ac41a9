package webhooks

import (
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/envelope"
)

const recentErrors = 10

// progress is what a broker reports about a webhook. It is stored in this form.
type progress struct {
	InFlight      int          `json:"inFlight"`
	Failing       bool         `json:"failing"`
	Throttled     bool         `json:"throttled"`
	LastSuccessAt timestamp    `json:"lastSuccessAt,omitzero"`
	RecentErrors  []errorEntry `json:"recentErrors,omitempty"` // newest first; replaced, never modified

	nextRequest time.Time
	stopped     bool
	acksFail    bool // it is stored as Failing, which a successful request would end
}

// errorEntry is a failure. Only that of a request has a message.
type errorEntry struct {
	At        timestamp `json:"at"`
	Error     string    `json:"error"`
	Status    *int      `json:"status"`
	Partition *string   `json:"partition"`
	Ordered   *bool     `json:"ordered,omitempty"`
	Offset    *int64    `json:"offset"`
	Attempt   *int      `json:"attempt"`
	// Ack is set if an ack has failed.
	Ack bool `json:"ack,omitempty"`
	// Response is shown only to admins (webhook_views_v1).
	Response string `json:"response,omitempty"`
	// SealedResponse replaces Response in the report of a broker with a key, because a response can quote its message.
	SealedResponse json.RawMessage `json:"sealedResponse,omitempty"`
}

// timestamp is a time in the API's format.
type timestamp struct{ time.Time }

func (t timestamp) MarshalJSON() ([]byte, error) {
	return t.UTC().AppendFormat(nil, `"2006-01-02T15:04:05.000Z"`), nil
}

func (p *progress) addError(e errorEntry) {
	e.At = timestamp{time.Now()}
	p.RecentErrors = append([]errorEntry{e}, p.RecentErrors[:min(len(p.RecentErrors), recentErrors-1)]...)
}

// status passes the progress of a runner to the Service.
type status struct {
	mu       sync.Mutex // protects the fields below
	progress progress
	// changes counts the updates. sent is its value at the last report, and saved at the last one that was stored.
	changes, sent, saved int
	reportBytes          int // of the last report
}

func (s *status) update(change func(*progress)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.progress)
	s.changes++
}

// adoptResponses has the next report store the responses under this broker's key or, unless keep is set, remove what was
// recorded while QUEEN_WEBHOOK_SHOW_RESPONSES was on. The status must not be shared yet.
func (s *status) adoptResponses(keep bool) {
	for i, e := range s.progress.RecentErrors {
		if e.Response != "" {
			s.changes++
		}
		if !keep {
			s.progress.RecentErrors[i].Response = ""
		}
	}
}

func (s *status) read() progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.progress
}

// size returns about how many bytes the progress takes.
func (s *status) size() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reportBytes
}

// report returns the progress unless the database has it already. key may be nil.
func (s *status) report(id uuid.UUID, key *envelope.Key) (r Report, changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sent = s.changes; s.sent == s.saved {
		return r, false
	}
	p := s.progress
	p.Failing = p.Failing || p.acksFail
	p.RecentErrors = slices.Clone(p.RecentErrors)
	for i := range p.RecentErrors {
		if e := &p.RecentErrors[i]; e.Response != "" && key != nil {
			e.Response, e.SealedResponse = "", key.Seal(nil, []byte(e.Response))
		}
	}
	doc, _ := json.Marshal(p) // it has no value that JSON lacks
	s.reportBytes = len(doc)
	return Report{ID: id, Status: doc, WaitMs: max(time.Until(p.nextRequest).Milliseconds()+1, 0), Stopped: p.stopped}, true
}

// stored records that the database has the last report, and returns whether that was the final one.
func (s *status) stored() (stopped bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.saved = s.sent
	return s.progress.stopped && s.saved == s.changes
}
