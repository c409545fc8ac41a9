package cron

import "time"

// allHours has one bit for each hour of the day.
const allHours = 1<<24 - 1

// Next returns the first instant of the expression in a zone that lies after the given one.
//
// If the expression names hours, a local time that the zone skips is due at the end of the gap, and
// one that it repeats is due the first time. An expression for all hours is due whenever the local
// clock shows a matching time, so it keeps its pace through both changes.
func (e *Expression) Next(after time.Time, zone *time.Location) time.Time {
	everyHour := e.spec.Hour&allHours == allHours
	t := after.In(zone)
	passed := wallClock(t)
	if start, _ := t.ZoneBounds(); !everyHour && !start.IsZero() {
		// After the clock was set back, it has already shown later times.
		passed = later(passed, wallClock(start.Add(-time.Nanosecond)))
	}
	match := e.match(passed)
	for { // over the periods in which the zone's offset is constant
		_, offset := t.Zone()
		at, end := match.Add(-time.Duration(offset)*time.Second), offsetEnd(t)
		if end.IsZero() || at.Before(end) {
			return later(at, t).UTC() // at is before t if the match lies in the gap that ends at t
		}
		t = end
		if everyHour {
			match = e.match(wallClock(t).Add(-time.Nanosecond))
		}
	}
}

// match returns the first matching wall-clock time after the given one, or zero if there is none.
func (e *Expression) match(after time.Time) time.Time {
	if next := e.spec.Next(after); !next.IsZero() {
		return next
	}
	// The library searches five years, and two leap days can be eight years apart.
	const searched = 5
	return e.spec.Next(after.AddDate(searched, 0, 0))
}

// offsetEnd returns an instant after t up to which t's offset holds, or zero if it never changes.
func offsetEnd(t time.Time) time.Time {
	_, end := t.ZoneBounds()
	if !end.IsZero() && !end.After(t) {
		// For years that a zone describes by a rule, Go ends the last period of a leap year a day early.
		return end.Add(24 * time.Hour)
	}
	return end
}

// wallClock returns what a clock in t's zone shows at t, written as UTC.
func wallClock(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
