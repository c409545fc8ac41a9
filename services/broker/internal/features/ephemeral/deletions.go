package ephemeral

import (
	"sync"
	"sync/atomic"

	"github.com/queenmq/queen/services/broker/internal/features/ephemeral/memqueue"
)

// deletions tells the pops of this broker's clients that their queue was deleted while they waited.
// The owner knows it too, but a pop outlives the owner and would create the queue on the next one.
type deletions struct {
	mu      sync.Mutex
	watches map[memqueue.Key]*deletionWatch
}

// deletionWatch is shared by the pops that began since the queue's last deletion.
type deletionWatch struct {
	pops    int // guarded by deletions.mu
	deleted atomic.Bool
}

// watch returns a flag that the queue's next deletion sets, until stop is called.
func (d *deletions) watch(key memqueue.Key) (deleted *atomic.Bool, stop func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.watches[key]
	if w == nil {
		w = new(deletionWatch)
		d.watches[key] = w
	}
	w.pops++
	return &w.deleted, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if w.pops--; w.pops == 0 && d.watches[key] == w {
			delete(d.watches, key)
		}
	}
}

func (d *deletions) record(key memqueue.Key) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if w := d.watches[key]; w != nil {
		w.deleted.Store(true)
		delete(d.watches, key)
	}
}
