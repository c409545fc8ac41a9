package wire

import (
	"math"
	"time"
)

var (
	pauseNames = NewNames("until").Strict()
	skipNames  = NewNames("offset").Strict()
)

// ReadPause returns the end of a pause, or the zero time if the body gives none. The end must lie
// after now.
func ReadPause(body []byte, now time.Time) (time.Time, error) {
	f := ReadOptionalObject(body, pauseNames)
	until, text := f.instant("until")
	if text == "" {
		return time.Time{}, f.err
	}
	if at, _ := ParseTime(text, now); !at.After(now) { // parsed again, so that "now" is not later than now
		f.Reject("until", "must be in the future; leave it out to pause until a resume")
	}
	return until, f.err
}

// ReadSkip returns the offset that the client expects at the head, or nil if the body gives none.
func ReadSkip(body []byte) (*int64, error) {
	f := ReadOptionalObject(body, skipNames)
	if !f.Given("offset") {
		return nil, f.err
	}
	offset := int64(f.Int("offset", 0, 0, math.MaxInt))
	return &offset, f.err
}
