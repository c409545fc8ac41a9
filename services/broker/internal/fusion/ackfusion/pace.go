package ackfusion

import "time"

// pace keeps a busy shard from committing rows one by one. Consumers that were served
// together send their acks at about the same time, and the first of them would fly
// without the others: it waits while they keep coming, at most maxGather.
type pace struct {
	owed    int           // requests that are expected
	burst   int           // requests since the shard was last idle
	over    time.Time     // the last flight
	took    time.Duration // by a flight, smoothed
	handing bool          // the last flight has handed partitions on
	all     chan struct{} // closed when nothing is owed any more; nil: nobody asks
	acks    timeout
	pops    timeout
}

const (
	// maxGather bounds what a row waits for others, however slow the database is.
	maxGather = 5 * time.Millisecond
	// burstMemory is after how long a rest a shard expects no burst like the last one.
	burstMemory = 200 * time.Millisecond
	// impatience is how many flights do not wait after several that waited in vain.
	impatience = 16
)

// timeout has flights wait ever less often for those who do not come.
type timeout struct {
	rest int // flights that do not wait
	vain int // as many did not wait after the last wait in vain; 0: it was not
}

// left says whether the flight at hand may wait.
func (p *timeout) left() bool {
	if p.rest == 0 {
		return true
	}
	p.rest--
	return false
}

// spent learns from a wait.
func (p *timeout) spent(paid bool) {
	p.vain = min(max(2*p.vain, 1), impatience)
	if paid {
		p.vain = 0
	}
	p.rest = p.vain
}

// gather waits for the rows that are about to come, until none has for as long as a
// flight takes.
func (s *shard) gather() {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := &s.pace
	if !p.acks.left() || p.owed == 0 || len(s.queue) >= s.cfg.MaxRows {
		return
	}
	all, end, paid := make(chan struct{}), time.Now().Add(maxGather), false
	for p.all = all; p.all != nil && time.Until(end) > 0; paid = true {
		owed, limit := p.owed, time.NewTimer(min(p.took, time.Until(end)))
		s.mu.Unlock()
		select {
		case <-all:
		case <-limit.C:
		}
		limit.Stop()
		s.mu.Lock()
		if p.owed == owed {
			break
		}
	}
	p.all, p.owed = nil, 0
	p.acks.spent(paid)
}

// muster waits for the pops that are about to come, no longer than a flight takes: the
// consumers whose acks the last flight has answered take the partitions of this one.
func (s *shard) muster() {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := &s.pace
	if !p.handing || len(s.queue) == 0 || !p.pops.left() {
		return
	}
	moves, limit := movesOf(s.queue[:min(len(s.queue), s.cfg.MaxRows)]), min(p.took, maxGather)
	s.mu.Unlock()
	there := s.Riders.Muster(moves, limit)
	s.mu.Lock()
	p.pops.spent(there)
}

// came counts a request. One that finds the shard idle begins a burst, which is expected
// to be like the last one unless that has handed partitions on: then it is known who comes.
func (p *pace) came(idle bool) {
	if idle {
		if !p.handing && time.Since(p.over) < burstMemory {
			p.owed = p.burst
		}
		p.burst = 0
	}
	p.burst++
	p.excuse()
}

// excuse expects one request less.
func (p *pace) excuse() {
	p.owed = max(p.owed-1, 0)
	if p.owed == 0 && p.all != nil {
		close(p.all)
		p.all = nil
	}
}

// landed learns from a flight.
func (s *shard) landed(handed int, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := &s.pace
	p.owed += handed
	p.handing, p.over = handed > 0, time.Now()
	if p.took == 0 {
		p.took = took
	}
	p.took += (took - p.took) / 4
}
