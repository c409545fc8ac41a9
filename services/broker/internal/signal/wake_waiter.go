package signal

// Sleeper receives the wakes of a waiter. Woken is called from any goroutine, with the hub's lock
// held, when an idle waiter is woken. It must not block.
type Sleeper interface{ Woken() }

// SleeperFunc adapts a function to the Sleeper interface.
type SleeperFunc func()

// Woken calls f.
func (f SleeperFunc) Woken() { f() }

// Waiter is one registered long poll. It must be used by one goroutine at a time, in this order:
//
//	Register, check, [if empty: Rest, wait for Woken, Begin, check]..., Close
type Waiter struct {
	hub   *Hub
	set   *waitSet
	class *class
	topic Topic
	owner Sleeper

	// Hub.mu protects these fields.
	idle       bool // the waiter is in its class's idle list
	prev, next *Waiter
	reason     Reason // the wake that no completed check has consumed yet, or 0
}

// Begin returns the reason for the current wake. Call it before the check that follows a wake.
func (w *Waiter) Begin() Reason {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	return w.reason
}

// Rest is called after a check found nothing. It returns true if the caller should check again
// immediately, because an announcement arrived in the meantime or the hub was closed. Otherwise the
// waiter is idle, and Woken may already be running.
func (w *Waiter) Rest() (again bool) {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	w.reason = w.class.take()
	if w.reason != 0 || w.hub.closed {
		return true
	}
	w.class.push(w)
	return false
}

// Served is called after a check found messages. If the wake named no partition, there may be more,
// so it wakes the next waiter.
func (w *Waiter) Served() {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	if w.reason&Wide != 0 {
		w.class.signal(w.reason & (Wide | Found))
	}
	w.reason = 0
}

// Pass wakes another waiter of the class. Call it when there are more messages than this one will
// take.
func (w *Waiter) Pass() {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	w.class.signal(Partition)
}

// Close unregisters the waiter. A wake that it has not consumed goes to the next waiter of the
// class, so that it is not lost.
func (w *Waiter) Close() {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	if w.idle {
		w.class.remove(w)
		w.idle = false
	} else if w.reason != 0 {
		w.class.signal(w.reason)
	}
	w.set.leave(w.topic, w.class)
}
