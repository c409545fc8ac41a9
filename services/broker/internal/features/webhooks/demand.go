package webhooks

import (
	"math"
	"time"
)

const (
	// prefetchFor is how much work is popped ahead, so that requests do not wait for pops and share their cost.
	prefetchFor = 100 * time.Millisecond
	// maxPopSize limits the messages of one pop.
	maxPopSize = 1000
)

// demand estimates how many messages a webhook can send soon, from its recent requests and pops.
type demand struct {
	latency   time.Duration // a moving average; 0 before the first response
	recent    float64       // about the successes within prefetchFor before recentAt
	recentAt  time.Time
	sendable  int     // the messages of the last pop that could be sent in time
	popped    float64 // recent messages
	unskipped float64 // those among them that passed the filter
	bytes     int64   // the average size of the latter in the last pop
	limited   bool    // the last pop counted against the group's rate limits
}

// within returns how long after its pop the request of a message may begin.
func (d *demand) within() time.Duration {
	if d.limited {
		return sendLimitedWithin
	}
	return sendWithin
}

// ahead returns how long before its turn under the webhook's own rate a message is popped.
func (d *demand) ahead() time.Duration { return d.within() / 2 }

// responded records a request. Only successes lead to prefetching, since a failure hands the rest of its batch back.
func (d *demand) responded(now time.Time, elapsed time.Duration, success bool) {
	if d.latency == 0 {
		d.latency = elapsed
	}
	d.latency += (elapsed - d.latency) / 8
	if success {
		d.recent, d.recentAt = d.prefetch(now)+1, now
	}
}

// prefetch returns how many messages should wait for a place. It soon falls to 0 if the endpoint hangs.
func (d *demand) prefetch(now time.Time) float64 {
	if d.limited {
		return 0
	}
	return d.recent * math.Exp(-float64(now.Sub(d.recentAt))/float64(prefetchFor))
}

// depth returns how many messages of one partition can be sent in a third of the time for that.
func (d *demand) depth() int {
	if d.latency == 0 {
		return 1
	}
	return int(min(max(d.within()/3/d.latency, 1), maxPopSize))
}

// record takes note of the batches of a pop.
func (d *demand) record(batches []*batch) {
	var popped, unskipped, bytes int64
	d.sendable = 0
	for _, b := range batches {
		n := 0
		for i := range b.messages {
			if m := &b.messages[i]; !m.filtered {
				n, bytes = n+1, bytes+m.size()
			}
		}
		d.sendable += min(n, d.depth())
		popped, unskipped = popped+int64(len(b.messages)), unskipped+int64(n)
	}
	d.popped, d.unskipped = d.popped*0.75+float64(popped), d.unskipped*0.75+float64(unskipped)
	if unskipped > 0 {
		d.bytes = bytes / unskipped
	}
}

// popSize returns the size of a pop and how many of the wanted requests it covers. A claim fills its batch from the
// first partition if it can, so the size exceeds what one partition can send only as far as recent pops
// have spread over several.
func (d *demand) popSize(wanted int) (size, requests int) {
	requests = min(wanted, max(d.depth(), 2*d.sendable))
	return min(int(float64(requests)*((d.popped+1)/(d.unskipped+1))), maxPopSize), requests
}
