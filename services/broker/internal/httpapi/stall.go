package httpapi

import (
	"cmp"
	"io"
	"slices"
	"sync"
	"time"
)

const (
	// writeChunk is the unit in which the progress of a response is seen.
	writeChunk = 256 << 10
	// stallChecks is the number of checks within Config.StallTimeout. Counting them, instead of
	// reading the clock, keeps a pause of the broker from being taken for one of its clients.
	stallChecks = 6
)

// stallWatch interrupts the write of a response whose client has stopped reading, but only while
// other requests need its memory.
type stallWatch struct {
	api       *API
	share     *tenantShare // may be nil
	interrupt func()
	conn      io.Closer // may be nil

	mu          sync.Mutex // protects the fields below; held during interrupt, which must not follow the write
	timer       *time.Timer
	idle        int // checks without progress
	interrupted bool
	done        bool
}

// write passes body to send in chunks.
func (w *stallWatch) write(body []byte, send func(chunk []byte) (int, error)) error {
	w.mu.Lock()
	w.timer = time.AfterFunc(w.interval(), w.check)
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.done = true
		w.timer.Stop()
	}()
	for chunk := range slices.Chunk(body, writeChunk) {
		if _, err := send(chunk); err != nil {
			return err
		}
		w.mu.Lock()
		w.idle = 0
		w.mu.Unlock()
	}
	return nil
}

func (w *stallWatch) interval() time.Duration {
	return cmp.Or(w.api.cfg.StallTimeout, StallTimeoutDefault) / stallChecks
}

func (w *stallWatch) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch w.idle++; {
	case w.done:
		return
	case w.idle < stallChecks:
	case w.interrupted && w.conn != nil: // an HTTP/2 stream cannot be reset while its whole connection is stalled
		_ = w.conn.Close()
		return
	case !w.interrupted && w.memoryNeeded():
		w.interrupted, w.idle = true, 0
		w.api.metrics.stalled.Add(1)
		if w.share != nil {
			w.share.shortages.Add(1)
		}
		w.interrupt()
	}
	w.timer.Reset(w.interval())
}

// memoryNeeded includes the budgets for bodies, which a write holds until its response is sent.
func (w *stallWatch) memoryNeeded() bool {
	total, bodies := w.api.responses.total, w.api.bodies
	return total.Overdrawn() || w.share != nil && w.share.budget.Waiting() > 0 ||
		total.Waiting()+bodies.budget.Waiting()+bodies.items.Waiting() > 0
}
