package wire_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/wire"
)

func TestUnknownNamesAreRejectedReportedOrIgnored(t *testing.T) {
	t.Parallel()
	names := wire.NewNames("consumerGroup", "timers", "task", "payload").Ignoring("timerz").Mistake("body", "payload")
	const rejected, reported, silent = "rejected", "reported", "silent"
	for members, want := range map[string]string{
		`"timer":1`: rejected, `"timerss":1`: rejected, `"tymers":1`: rejected, `"tiemrs":1`: rejected, `"consumer_grop":1`: rejected,
		`"tasks":1`: rejected, `"Body":1`: rejected, `"group":1`: rejected, `"group":1,"consumerGroup":null`: rejected,
		`"timer":1,"timers":1`: reported, `"body":1,"payload":1`: reported, `"tusk":1`: reported, `"tymer":1`: reported, `"":1`: reported,
		`"timerz":1`: silent, `"CONSUMER-GROUP":1`: silent, `"task":{"a": 1},"Task":{"a":1}`: silent, `"task":"\u0037","Task":7`: silent,
		`"task":1,"Task":2`: rejected, `"task":1,"task":1`: rejected,
	} {
		f, got := wire.ReadObject([]byte("{"+members+"}"), names.Lenient()), silent
		if f.Err() != nil {
			got = rejected
		} else if len(f.Warnings()) > 0 {
			got = reported
		}
		require.Equal(t, want, got, members)
		for _, rejecting := range []*wire.Names{names, names.Strict().Lenient()} {
			require.Equal(t, want == silent, wire.ReadObject([]byte("{"+members+"}"), rejecting).Err() == nil, members)
		}
	}
}

func TestWarningsFitInAHeader(t *testing.T) {
	t.Parallel()
	var members []string
	for i := range 3 * wire.MaxWarnings {
		members = append(members, fmt.Sprintf(`"%d%s\r\né":1`, i, strings.Repeat(`\u0000`, 500)))
	}
	f := wire.ReadObject([]byte("{"+strings.Join(members, ",")+"}"), wire.NewNames().Lenient())
	require.Len(t, f.Warnings(), wire.MaxWarnings)
	require.Regexp(t, `^[ -~]+$`, f.Warnings().String())
	require.Less(t, len(f.Warnings().String()), 2048)
}

func TestValuesOfAQuery(t *testing.T) {
	t.Parallel()
	number := func(f *wire.Fields) any { return f.Int("x", 7, 2, 9) }
	limit := func(f *wire.Fields) any { return f.Limit("x", 7, 2, 9) }
	flag := func(f *wire.Fields) any { return f.Bool("x", true) }
	word := func(f *wire.Fields) any { return f.Word("x", "hour", "dead_letter") }
	instant := func(f *wire.Fields) any { return f.Time("x") }
	eight := time.Date(2026, 3, 1, 8, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		read  func(*wire.Fields) any
		query string
		want  any // nil: rejected
	}{
		{number, "", 7}, {number, "x=", 7}, {number, "x=%20", 7}, {number, "X=2", 2}, {number, "x=09", 9}, {number, "x=2&x=3", 2},
		{number, "x=1", nil}, {number, "x=10", nil}, {number, "x=2.5", nil}, {number, "x=2e0", nil}, {number, "x=2&X=3", nil},
		{limit, "x=9", 9}, {limit, "x=10", 9}, {limit, "x=99999999999999999999", 9}, {limit, "x=1", nil}, {limit, "x=-99999999999999999999", nil},
		{flag, "x=", true}, {flag, "x=False", false}, {flag, "x=0", false}, {flag, "x=NO", false}, {flag, "x=1", true}, {flag, "x=on", nil},
		{word, "", ""}, {word, "x=HOUR", "hour"}, {word, "x=deadLetter", "dead_letter"}, {word, "x=week", nil},
		{instant, "x=", time.Time{}}, {instant, "x=null", time.Time{}}, {instant, "x=soon", nil},
		{instant, "x=2026-03-01T09:00:00+01:00", eight}, {instant, "x=2026-03-01+09:00+01", eight}, {instant, "x=2026-03-01+08:00", eight},
	} {
		values, err := url.ParseQuery(c.query)
		require.NoError(t, err)
		f := wire.ReadQuery(values, wire.NewNames("x").Lenient())
		if got := c.read(f); c.want == nil {
			require.ErrorContains(t, f.Err(), "x ", c.query)
		} else {
			require.NoError(t, f.Err(), c.query)
			require.Equal(t, c.want, got, c.query)
		}
	}
}

func TestFormsOfATime(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 3, 1, 8, 0, 0, 0, time.UTC)
	for want, texts := range map[string][]string{
		"2026-03-01T08:00:00Z": {
			"2026-03-01T08:00:00Z", "2026-03-01t08:00:00z", "2026-03-01 08:00:00+00:00", "2026-03-01T09:00:00+0100", "2026-03-01 09:00:00+01",
			"2026-03-01T02:30-05:30", "2026-03-01T08:00Z", "2026-03-01 08:00", "2026-03-01T08:00:00.000", "2026-03-01T07:59:60Z",
			"Sun, 01 Mar 2026 08:00:00 GMT", "Sunday, 01-Mar-26 08:00:00 GMT", "Sun Mar  1 08:00:00 2026", "1772352000", "1772352000000", "Now", "0s ago",
		},
		"2026-03-01T00:00:00Z":        {"2026-03-01", "8h ago", "480m ago", "28800s ago"},
		"2026-02-15T08:00:00Z":        {"14d ago", "2w ago"},
		"1973-03-03T09:46:40Z":        {"100000000", "100000000000"},
		"0001-01-01T00:00:00.000001Z": {"0001-01-01T00:00:00Z", "0000-01-01", "999999999999w ago"},
		"9999-12-31T23:59:59.999999Z": {"9999-12-31T23:59:59-01:00"},
	} {
		for _, text := range texts {
			at, ok := wire.ParseTime(text, now)
			require.True(t, ok, text)
			require.Equal(t, want, at.Format(time.RFC3339Nano), text)
		}
	}
	for _, text := range []string{
		"", "0", "20260301", "2026030108", "202603010800", "20260301080000", "17723520000", "17723520000000", "-177235200", "+177235200", "earliest", "yesterday", "2026-13-01", "2026-02-30",
		"2026-03-01T24:00:00Z", "2026-03-01T08:00:00+24:00", "08:00", "03/01/2026", "5m", "5M ago", "5y ago", "-5m ago", "Sunday, 01-Mar-26 08:00:00 PST",
	} {
		_, ok := wire.ParseTime(text, now)
		require.False(t, ok, text)
	}
}

func TestOnlyAnAgeMakesAPopQueryRelative(t *testing.T) {
	t.Parallel()
	for from, want := range map[string]bool{"5m ago": true, "now": false, "2026-03-01": false, "": false} {
		pop, err := wire.ReadPop(url.Values{"consumerGroup": {"g"}, "subscriptionFrom": {from}}, defaults())
		require.NoError(t, err)
		require.Equal(t, want, pop.Relative, from)
	}
}
