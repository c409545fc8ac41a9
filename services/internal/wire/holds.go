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
	// Checked first, because the usual error for a time suggests forms that lie in the past.
	if text, given := f.scalar("until"); given && text != "" {
		if at, ok := ParseTime(text, now); !ok || !at.After(now) {
			f.Reject("until", "must be in the future, as an RFC 3339 time or epoch seconds; leave it out to pause until a resume")
		}
	}
	until, _ := f.instant("until")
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
