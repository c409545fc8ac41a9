// Package instant reads times as users write them. The broker and queenctl share it, so that a text means the same to both.
package instant

import (
	"cmp"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Forms lists what Parse reads, for error texts.
const Forms = `an RFC 3339 instant, a date, an HTTP date, epoch seconds or milliseconds, "now" or an age such as "5m ago"`

var (
	// The groups are date, hours and minutes, seconds, fraction, signed zone hours and zone
	// minutes.
	calendarTime = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)(?:[Tt ](\d\d?:\d\d)(?::(\d\d)([.,]\d+)?)?(?:[Zz]| ?([+-](?:[01]\d|2[0-3]))(?::?([0-5]\d))?)?)?$`)
	relativeTime = regexp.MustCompile(`^(\d{1,12}) ?([smhdwSHDW]) (?i:ago)$`) // not M, which could mean months
)

// Parse reads an instant and returns it in UTC. It accepts
//
//   - RFC 3339, also with a blank for the T, a zone of +0100 or +01, without seconds, without
//     a zone (UTC), or the date alone;
//   - an HTTP date;
//   - epoch seconds (9 or 10 digits) or milliseconds (12 or 13 digits), unless they look like a date;
//   - "now", and an age in s, m, h, d or w, such as "5m ago".
//
// An instant outside the years 1 to 9999 in UTC becomes the nearest one inside them, since it has
// no RFC 3339 form. The result is never the zero time, which callers take for "none".
func Parse(text string, now time.Time) (at time.Time, ok bool) {
	if at, ok = parseTime(text, now); !ok {
		return time.Time{}, false
	}
	first, last := time.Time{}.Add(time.Microsecond), time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC).Add(-time.Microsecond)
	switch {
	case at.Before(first):
		return first, true
	case at.After(last):
		return last, true
	}
	return at.UTC(), true
}

func parseTime(text string, now time.Time) (time.Time, bool) {
	if m := calendarTime.FindStringSubmatch(text); m != nil {
		return calendar(m[1], m[2], m[3], m[4], cmp.Or(m[5], "+00")+":"+cmp.Or(m[6], "00"))
	}
	if m := relativeTime.FindStringSubmatch(text); m != nil {
		n, _ := strconv.ParseInt(m[1], 10, 64) // twelve digits cannot overflow, even when converted to seconds
		unit := map[string]int64{"s": 1, "m": 60, "h": 3600, "d": 86400, "w": 7 * 86400}[strings.ToLower(m[2])]
		return time.Unix(now.Unix()-n*unit, int64(now.Nanosecond())), true
	}
	if strings.EqualFold(text, "now") {
		return now, true
	}
	if n, err := strconv.ParseUint(text, 10, 63); err == nil {
		switch len(text) {
		case 9, 10:
			return epoch(text, time.Unix(int64(n), 0), now)
		case 12, 13:
			return epoch(text, time.UnixMilli(int64(n)), now)
		}
	}
	at, err := http.ParseTime(text)
	// One layout of http.ParseTime accepts any zone name and treats most of them as UTC, so require
	// GMT.
	return at, err == nil && (strings.HasSuffix(text, " GMT") || !strings.Contains(text, ","))
}

// epoch rejects a number that is more likely a date and a time without separators, such as 202701041230.
func epoch(text string, at, now time.Time) (time.Time, bool) {
	compact, err := time.Parse("20060102150405"[:len(text)], text)
	return at, err != nil || len(text)%2 == 1 || at.Sub(now).Abs() < compact.Sub(now).Abs()
}

func calendar(date, clock, seconds, fraction, zone string) (time.Time, bool) {
	var leap time.Duration
	if seconds == "60" { // RFC 3339 allows it, package time does not
		seconds, leap = "59", time.Second
	}
	at, err := time.Parse(time.RFC3339Nano, date+"T"+cmp.Or(clock, "00:00")+":"+cmp.Or(seconds, "00")+fraction+zone)
	return at.Add(leap), err == nil
}
