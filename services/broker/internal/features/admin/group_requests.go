package admin

import (
	"bytes"
	"math"
	"slices"
	"time"

	"github.com/queenmq/queen/services/internal/wire"
)

// Seek is the body of a seek. It gives the new position for the cursors of a group.
type Seek struct {
	ToEnd     bool
	Timestamp string // as it was sent, in a form that ParseTime reads; "" when there is none
	Empty     bool   // the body has no member
	ToStart   bool
	Offset    *int64
	Unordered bool // Offset is one of the unordered messages
}

// SeekTargets names the targets that a seek allows.
const SeekTargets = "a seek needs exactly one target: toEnd=true, toStart=true, a timestamp or, in one partition, an offset"

var seekMembers = []string{"toEnd", "timestamp", "toStart", "offset"}

var seekNames = wire.NewNames(append(seekMembers, wire.MemberOrdered)...).Strict().
	Unsupported("dryRun", "the route seek-preview")

// ReadSeek reads the body of a seek, which may be empty. Null counts as absent.
func ReadSeek(body []byte) (Seek, wire.Warnings, error) {
	if len(bytes.TrimLeft(body, wire.Blanks)) == 0 {
		return Seek{Empty: true}, nil, nil
	}
	f := wire.ReadObject(body, seekNames)
	s := Seek{ToEnd: f.Bool("toEnd", false), ToStart: f.Bool("toStart", false), Empty: !slices.ContainsFunc(seekMembers, f.Has)}
	_, s.Timestamp = f.Instant("timestamp")
	if f.Given("offset") {
		s.Offset = new(int64(f.Int("offset", 0, 0, math.MaxInt)))
	}
	if s.Unordered = !f.Bool(wire.MemberOrdered, true); s.Offset == nil && f.Given(wire.MemberOrdered) {
		f.Reject(wire.MemberOrdered, "is allowed only with an `offset`; any other seek applies to all messages")
	}
	targets := 0
	for _, given := range []bool{s.ToEnd, s.Timestamp != "", s.ToStart, s.Offset != nil} {
		if given {
			targets++
		}
	}
	if targets > 1 || targets == 0 && (f.Has("toStart") || f.Has("offset")) {
		f.Fail(wire.Invalid(SeekTargets))
	}
	return s, f.Warnings(), f.Err()
}

// Check rejects a seek that has no position.
func (s Seek) Check() error {
	if !s.ToEnd && s.Timestamp == "" && !s.ToStart && s.Offset == nil {
		return &wire.Error{Text: SeekTargets}
	}
	return nil
}

const subscriptionTimestamp = "subscriptionTimestamp"

// Queue and partition filters are rejected, because ignoring them would change the subscription in
// more queues than the client intended.
const subscriptionScope = "a subscription changes in all queues of the group; seek to move it in one"

var subscriptionNames = wire.NewNames(subscriptionTimestamp).Unsupported(wire.KindQueue, subscriptionScope).Unsupported(wire.KindPartition, subscriptionScope)

// ReadSubscription returns the timestamp in the body of a subscription update.
func ReadSubscription(body []byte) (time.Time, wire.Warnings, error) {
	f := wire.ReadObject(body, subscriptionNames)
	at, text := f.Instant(subscriptionTimestamp)
	if text == "" {
		f.Fail(wire.Invalid("missing field `subscriptionTimestamp`: an RFC 3339 instant is needed"))
	}
	return at, f.Warnings(), f.Err()
}

var (
	pauseNames = wire.NewNames("until").Strict()
	skipNames  = wire.NewNames("offset", wire.MemberOrdered).Strict()
)

// ReadPause returns the end of a pause, or the zero time if the body gives none. The end must lie
// after now.
func ReadPause(body []byte, now time.Time) (time.Time, error) {
	f := wire.ReadOptionalObject(body, pauseNames)
	// Checked first, because the usual error for a time suggests forms that lie in the past.
	if text, given := f.Scalar("until"); given && text != "" {
		if at, ok := wire.ParseTime(text, now); !ok || !at.After(now) {
			f.Reject("until", "must be in the future, as an RFC 3339 time or epoch seconds; leave it out to pause until a resume")
		}
	}
	until, _ := f.Instant("until")
	return until, f.Err()
}

// Skip is the body of a skip.
type Skip struct {
	Offset    *int64 // that the client expects at the head
	Unordered bool   // the message is an unordered one
}

// ReadSkip reads the body of a skip, which may be empty.
func ReadSkip(body []byte) (Skip, error) {
	f := wire.ReadOptionalObject(body, skipNames)
	s := Skip{Unordered: !f.Bool(wire.MemberOrdered, true)}
	if f.Given("offset") {
		s.Offset = new(int64(f.Int("offset", 0, 0, math.MaxInt)))
	}
	return s, f.Err()
}
