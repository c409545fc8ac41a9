package timers

import (
	"cmp"

	"github.com/queenmq/queen/services/internal/wire"
)

// Bounds of a schedule's interval, in milliseconds: a second and ten years.
const (
	MinEveryMs = 1000
	MaxEveryMs = 10 * 365 * 24 * 60 * 60 * 1000
)

const maxTimezoneBytes = 255

// ScheduleRequest is the body of PUT /api/v1/schedules/:queue/*. It has either Cron or EveryMs. Cron and
// Timezone are not validated.
type ScheduleRequest struct {
	Cron, Timezone string
	EveryMs        int
	Partition      string // the stored name
	Payload        []byte // aliases the body
	Headers        []byte
	Paused         bool
}

// scheduleBodyNames ignores the members that only a response has, so that a response can be sent back.
var scheduleBodyNames = wire.NewNames("cron", "timezone", "everyMs", wire.KindPartition, "payload", wire.MemberHeaders, "paused", wire.MemberOrdered).
	Ignoring(wire.KindQueue, "key", "nextAt", "lastAt", "lastError", "producerSub", "createdAt", "updatedAt").
	Mistake("body", "payload").Mistake("partitionKey", wire.KindPartition).Mistake("tz", "timezone").Mistake("zone", "timezone").
	Mistake("every", "everyMs").Mistake("interval", "everyMs").Mistake("intervalMs", "everyMs").Mistake("enabled", "paused")

// ReadSchedule reads the body of a schedule.
func ReadSchedule(body []byte) (ScheduleRequest, wire.Warnings, error) {
	f := wire.ReadObject(body, scheduleBodyNames)
	s := ScheduleRequest{
		Cron: f.Text("cron"), Timezone: f.TextUpTo("timezone", maxTimezoneBytes), EveryMs: f.Int("everyMs", 0, MinEveryMs, MaxEveryMs),
		Partition: f.Log(cmp.Or(f.Name(wire.KindPartition, wire.KindPartition), wire.DefaultPartition)),
		Payload:   f.Raw("payload"), Headers: f.Headers(), Paused: f.Bool("paused", false),
	}
	switch {
	case (s.Cron == "") == (s.EveryMs == 0):
		f.Fail(f.Errorf("exactly one of `cron` (five fields, such as \"0 9 * * *\") and `everyMs` (from %d) is required", MinEveryMs))
	case s.EveryMs != 0 && s.Timezone != "":
		f.Reject("timezone", "is allowed only with `cron`; `everyMs` counts elapsed time")
	case s.Payload == nil:
		f.Fail(f.Errorf("missing field `payload`: any JSON value is allowed, null included"))
	}
	return s, f.Warnings(), f.Err()
}
