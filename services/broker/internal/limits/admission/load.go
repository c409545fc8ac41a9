package admission

import (
	"math"
	"time"
)

// loadSpan is the time over which the requests that depend on the database are averaged.
const loadSpan = 100 * time.Millisecond

// load is the average number of requests that use the database or wait for it.
type load struct {
	average float64
	at      time.Time
	extra   int // see AddLoad
	peers   int // see SetPeerLoad; not part of average
}

// measureLoad brings the average up to date. Call it under g.mu, before a count changes.
func (g *Gate) measureLoad() {
	requests := g.load.extra
	for c := range classes {
		l := &g.classes[c]
		own := l.inUse + l.waiting.len
		// Pops wait for the throttle, which would keep itself going if they counted.
		if c != Pop {
			own = max(own, l.entered)
		}
		requests += own
	}
	now := time.Now()
	g.load.average += (float64(requests) - g.load.average) * min(1, float64(now.Sub(g.load.at))/float64(loadSpan))
	g.load.at = now
}

// AddLoad changes the number of requests that count as load, without admitting any. It is for a request
// that gives the database the work of several.
func (g *Gate) AddLoad(requests int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.measureLoad()
	g.load.extra += requests
}

// Load returns the average number of this broker's requests that use the database or wait for it.
func (g *Gate) Load() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.measureLoad()
	return int(math.Round(g.load.average))
}

// SetPeerLoad sets the sum of the other brokers' Load. They share the database, which would otherwise
// seem less busy with every further broker. A forwarded push counts on both its brokers, which makes up for
// the time that its producer spends on the hop. Otherwise producers would share fewer transactions than on one broker.
func (g *Gate) SetPeerLoad(requests int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.load.peers = requests
}

// Delay returns how much of a delay that lets requests share transactions is worth waiting now:
// none while at most half of Config.BusyRequests depend on the database, and all of it from that number
// on. Sharing saves the database work, which helps only while requests queue up for it.
func (g *Gate) Delay(most time.Duration) time.Duration {
	if g.cfg.BusyRequests == 0 {
		return most
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.measureLoad()
	requests := g.load.average + float64(g.load.peers)
	return time.Duration(float64(most) * min(max(2*requests/float64(g.cfg.BusyRequests)-1, 0), 1))
}
