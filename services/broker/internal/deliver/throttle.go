package deliver

import "time"

// throttle spaces the claims of a group that keeps up with a busy broker. A claim, its response and its ack cost nearly the
// same for one message as for fifty, and would otherwise be made for the few messages of every round.
type throttle struct {
	until time.Time
	timer *time.Timer // schedules the group at that time
}

// throttled reports whether the group must not claim yet. It is then scheduled for when it may. The caller holds g.mu.
func (g *group) throttled() bool {
	t := &g.throttle
	wait := time.Until(t.until)
	switch {
	case wait <= 0:
		return false
	case t.timer == nil:
		t.timer = time.AfterFunc(wait, func() {
			g.mu.Lock()
			defer g.mu.Unlock()
			g.schedule()
		})
	default:
		t.timer.Reset(wait)
	}
	return true
}

// startThrottle follows the claims of a round, if they have left no partition ready. The caller holds g.mu.
func (g *group) startThrottle() {
	if g.Rounds.Busy() {
		g.throttle.until = time.Now().Add(g.cfg.PopFusion.MaxPace)
	}
}

// endThrottle follows a full batch, which may have left messages. The caller holds g.mu.
func (g *group) endThrottle() { g.throttle.until = time.Time{} }
