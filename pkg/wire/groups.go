package wire

import (
	"bytes"
	"net/http"
	"time"
)

// Seek is the body of a seek: where the cursors of a group are to go.
type Seek struct {
	ToEnd     bool
	Timestamp string // as it was sent, in a form that ParseTime reads; "" when there is none
	Empty     bool   // nothing was said at all
}

// SeekFault is what a seek is told that says neither where to.
const SeekFault = "Must specify toEnd=true or a timestamp"

var seekNames = NewNames("toEnd", "timestamp").Strict()

// ReadSeek reads the body of a seek, which may be empty. Null counts as absent, and the end goes
// before a timestamp.
func ReadSeek(body []byte) (Seek, Warnings, error) {
	if len(bytes.TrimLeft(body, blanks)) == 0 {
		return Seek{Empty: true}, nil, nil
	}
	f := ReadObject(body, seekNames)
	s := Seek{ToEnd: f.Bool("toEnd", false), Empty: !f.Has("toEnd") && !f.Has("timestamp")}
	if _, s.Timestamp = f.instant("timestamp"); s.ToEnd && s.Timestamp != "" {
		f.Warn(`member "timestamp" is ignored beside "toEnd"`)
	}
	return s, f.Warnings(), f.err
}

// Check refuses a seek that does not say where to.
func (s Seek) Check() error {
	if !s.ToEnd && s.Timestamp == "" {
		return &Error{Status: http.StatusBadRequest, Text: SeekFault}
	}
	return nil
}

const subscriptionTimestamp = "subscriptionTimestamp"

// A filter that was ignored would move the subscription in more queues than was meant.
const subscriptionScope = "a subscription changes in all queues of the group; seek to move it in one"

var subscriptionNames = NewNames(subscriptionTimestamp).Unsupported(KindQueue, subscriptionScope).Unsupported(KindPartition, subscriptionScope)

// ReadSubscription reads the body of a new subscription: its timestamp.
func ReadSubscription(body []byte) (time.Time, Warnings, error) {
	at, _, f := readSubscription(body)
	return at, f.Warnings(), f.err
}

func readSubscription(body []byte) (at time.Time, text string, f *Fields) {
	f = ReadObject(body, subscriptionNames)
	if at, text = f.instant(subscriptionTimestamp); text == "" {
		f.Fail(badBody("missing field `subscriptionTimestamp`: an RFC 3339 instant is needed"))
	}
	return at, text, f
}
