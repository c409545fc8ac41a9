package logging

import "time"

// Quiet rate-limits one kind of log line. It is not safe for concurrent use.
type Quiet struct {
	Every time.Duration // minimum time between two lines

	last time.Time
	left int
}

// Speak reports whether the line may be logged, and how many were suppressed before it.
func (q *Quiet) Speak() (left int, ok bool) {
	now := time.Now()
	if !q.last.IsZero() && now.Sub(q.last) < q.Every {
		q.left++
		return 0, false
	}
	left, q.left, q.last = q.left, 0, now
	return left, true
}
