package wire

import (
	"bytes"
	"math"
	"net/http"
	"slices"
	"time"
)

// Seek is the body of a seek. It gives the new position for the cursors of a group.
type Seek struct {
	ToEnd     bool
	Timestamp string // as it was sent, in a form that ParseTime reads; "" when there is none
	Empty     bool   // the body has no member
	ToStart   bool
	Offset    *int64
}

// SeekTargets names the targets that a seek allows.
const SeekTargets = "a seek needs exactly one target: toEnd=true, toStart=true, a timestamp or, in one partition, an offset"

var seekNames = NewNames("toEnd", "timestamp", "toStart", "offset").Strict().
	Unsupported("dryRun", "the route seek-preview")

// ReadSeek reads the body of a seek, which may be empty. Null counts as absent.
func ReadSeek(body []byte) (Seek, Warnings, error) {
	if len(bytes.TrimLeft(body, blanks)) == 0 {
		return Seek{Empty: true}, nil, nil
	}
	f := ReadObject(body, seekNames)
	s := Seek{ToEnd: f.Bool("toEnd", false), ToStart: f.Bool("toStart", false), Empty: !slices.ContainsFunc(seekNames.known, f.Has)}
	_, s.Timestamp = f.instant("timestamp")
	if f.Given("offset") {
		s.Offset = new(int64(f.Int("offset", 0, 0, math.MaxInt)))
	}
	targets := 0
	for _, given := range []bool{s.ToEnd, s.Timestamp != "", s.ToStart, s.Offset != nil} {
		if given {
			targets++
		}
	}
	if targets > 1 || targets == 0 && (f.Has("toStart") || f.Has("offset")) {
		f.Fail(badRequest(SeekTargets))
	}
	return s, f.Warnings(), f.err
}

// Check rejects a seek that has no position.
func (s Seek) Check() error {
	if !s.ToEnd && s.Timestamp == "" && !s.ToStart && s.Offset == nil {
		return &Error{Status: http.StatusBadRequest, Text: SeekTargets}
	}
	return nil
}

const subscriptionTimestamp = "subscriptionTimestamp"

// Queue and partition filters are rejected, because ignoring them would change the subscription in
// more queues than the client intended.
const subscriptionScope = "a subscription changes in all queues of the group; seek to move it in one"

var subscriptionNames = NewNames(subscriptionTimestamp).Unsupported(KindQueue, subscriptionScope).Unsupported(KindPartition, subscriptionScope)

// ReadSubscription returns the timestamp in the body of a subscription update.
func ReadSubscription(body []byte) (time.Time, Warnings, error) {
	f := ReadObject(body, subscriptionNames)
	at, text := f.instant(subscriptionTimestamp)
	if text == "" {
		f.Fail(badRequest("missing field `subscriptionTimestamp`: an RFC 3339 instant is needed"))
	}
	return at, f.Warnings(), f.err
}
