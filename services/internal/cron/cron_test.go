package cron_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/cron"
)

func parse(t *testing.T, text, zoneName string) (*cron.Expression, *time.Location) {
	t.Helper()
	e, err := cron.Parse(text)
	require.NoError(t, err, text)
	zone, err := cron.Zone(zoneName)
	require.NoError(t, err)
	return e, zone
}

func TestInstants(t *testing.T) {
	t.Parallel()
	const layout = "2006-01-02T15:04Z07:00"
	for _, c := range []struct{ cron, zone, instants string }{ // the first instant is the start
		{"0 9 * * MON-fri", "", "2027-01-01T09:00Z 2027-01-04T09:00Z 2027-01-05T09:00Z"},
		{"0 0 13 * fri", "utc", "2027-01-07T00:00Z 2027-01-08T00:00Z 2027-01-13T00:00Z"},
		{"@Monthly", "Asia/Kathmandu", "2027-01-07T00:00Z 2027-02-01T00:00+05:45"},
		{"0 0 29 2 *", "UTC", "2096-02-29T00:00Z 2104-02-29T00:00Z"},
		{"0 12 2 1 *", "Europe/Berlin", "2040-12-01T00:00Z 2041-01-02T12:00+01:00"},
		{"0 * * * *", "Europe/Berlin", "2040-12-31T23:30+01:00 2041-01-01T00:00+01:00 2041-01-01T01:00+01:00 2041-01-01T02:00+01:00"},

		{"30 2 * * *", "Europe/Berlin", "2027-03-27T02:30+01:00 2027-03-28T03:00+02:00 2027-03-29T02:30+02:00"},
		{"30 2 * * *", "Europe/Berlin", "2027-10-30T02:30+02:00 2027-10-31T02:30+02:00 2027-11-01T02:30+01:00"},
		{"30 2 * * *", "Europe/Berlin", "2027-10-31T02:10+01:00 2027-11-01T02:30+01:00"},
		{"0,30 2,3 * * *", "Europe/Berlin", "2027-03-28T01:00+01:00 2027-03-28T03:00+02:00 2027-03-28T03:30+02:00"},
		{"30 * * * *", "Europe/Berlin", "2027-03-28T01:30+01:00 2027-03-28T03:30+02:00"},
		{"30 * * * *", "Europe/Berlin", "2027-10-31T01:30+02:00 2027-10-31T02:30+02:00 2027-10-31T02:30+01:00 2027-10-31T03:30+01:00"},
		{"30 2 14 3 *", "America/New_York", "2026-12-01T00:00Z 2027-03-14T03:00-04:00 2028-03-14T02:30-04:00"},
		{"30 1 * * *", "America/New_York", "2027-11-07T00:00-04:00 2027-11-07T01:30-04:00 2027-11-08T01:30-05:00"},
		{"15 2 * * *", "Australia/Lord_Howe", "2027-10-03T00:00+10:30 2027-10-03T02:30+11:00 2027-10-04T02:15+11:00"},
		{"45 1 * * *", "Australia/Lord_Howe", "2027-04-04T00:00+11:00 2027-04-04T01:45+11:00 2027-04-05T01:45+10:30"},
		{"0 0 * * *", "America/Havana", "2025-03-08T00:00-05:00 2025-03-09T01:00-04:00 2025-03-10T00:00-04:00"},
		{"0 0 * * *", "America/Havana", "2025-11-01T00:00-04:00 2025-11-02T00:00-04:00 2025-11-03T00:00-05:00"},
		{"@daily", "America/Sao_Paulo", "2018-11-03T00:00-03:00 2018-11-04T01:00-02:00 2018-11-05T00:00-02:00"},
		{"30 23 * * *", "America/Sao_Paulo", "2018-02-17T00:00-02:00 2018-02-17T23:30-02:00 2018-02-18T23:30-03:00"},
		{"0 9 * * *", "Pacific/Apia", "2011-12-29T09:00-10:00 2011-12-31T00:00+14:00 2011-12-31T09:00+14:00"},
	} {
		e, zone := parse(t, c.cron, c.zone)
		instants := strings.Fields(c.instants)
		at, err := time.Parse(layout, instants[0])
		require.NoError(t, err)
		for _, want := range instants[1:] {
			at = e.Next(at, zone)
			require.Equal(t, want, at.In(zone).Format(layout), "%s in %s", c.cron, c.zone)
		}
	}
}

// walk finds the instants between two times by reading the local clock every minute.
func walk(from, to time.Time, zone *time.Location, minutes, hours []int) (instants []time.Time) {
	matches := func(wall time.Time) bool {
		return slices.Contains(minutes, wall.Minute()) && (hours == nil || slices.Contains(hours, wall.Hour()))
	}
	wallAt := func(at time.Time) time.Time {
		l := at.In(zone)
		return time.Date(l.Year(), l.Month(), l.Day(), l.Hour(), l.Minute(), 0, 0, time.UTC)
	}
	highest := wallAt(from)
	for at := from.Add(time.Minute); at.Before(to); at = at.Add(time.Minute) {
		wall, due := wallAt(at), false
		for highest.Before(wall) {
			highest = highest.Add(time.Minute)
			due = due || matches(highest)
		}
		if hours == nil {
			due = matches(wall)
		}
		if due {
			instants = append(instants, at)
		}
	}
	return instants
}

func list(numbers []int) string {
	if numbers == nil {
		return "*"
	}
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(numbers), "[]"), " ", ",")
}

func TestNextAgreesWithAWalkThroughEveryChangeOfAYear(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for _, name := range []string{"Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "America/Santiago", "America/Havana", "Antarctica/Troll"} {
		zone, err := cron.Zone(name)
		require.NoError(t, err)
		change := time.Date(2025, 1, 1, 12, 0, 0, 0, zone)
		for range 2 {
			_, change = change.ZoneBounds()
			require.Equal(t, 2025, change.Year(), name)
			for _, hours := range [][]int{nil, {0}, {1}, {2}, {3}, {23}, {0, 1, 2, 3, 23}} {
				for _, minutes := range [][]int{{0}, {30}, {59}, {0, 15, 30, 45}} {
					e, _ := parse(t, list(minutes)+" "+list(hours)+" * * *", name)
					want := walk(change.Add(-day).UTC(), change.Add(2*day), zone, minutes, hours)
					for at := change.Add(-3 * time.Hour); at.Before(change.Add(3 * time.Hour)); at = at.Add(450 * time.Second) {
						for _, after := range []time.Time{at.Add(-time.Microsecond), at} {
							require.Equal(t, want[slices.IndexFunc(want, after.Before)], e.Next(after, zone), "%s in %s after %s", e, name, after)
						}
					}
				}
			}
		}
	}
}

func TestSundayIsZeroOrSeven(t *testing.T) {
	t.Parallel()
	for days, want := range map[string]string{
		"0": "Su", "7": "Su", "7-7": "Su", "sun-sun": "Su", "1,7": "MoSu", "5-7": "FrSaSu", "SAT-SUN": "SaSu",
		"1-7/2": "MoWeFrSu", "2-7/2": "TuThSa", "0-7": "MoTuWeThFrSaSu", "*/7": "Su",
	} {
		e, zone := parse(t, "0 12 * * "+days, "UTC")
		monday := time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC)
		var got strings.Builder
		for at := e.Next(monday, zone); at.Before(monday.AddDate(0, 0, 7)); at = e.Next(at, zone) {
			got.WriteString(at.Weekday().String()[:2])
		}
		require.Equal(t, want, got.String(), days)
	}
}

func TestBadExpressionsSayWhatIsAllowed(t *testing.T) {
	t.Parallel()
	longest := "* * * * *" + strings.Repeat(" ", cron.MaxBytes-9)
	e, _ := parse(t, longest, "")
	require.Equal(t, "* * * * *", e.String())
	parse(t, "*/60 */24 ? * *", "")
	for text, want := range map[string]string{
		longest + " ":           "longer than 1024 bytes",
		"":                      "has 0 fields; five fields",
		"* * * *":               "has 4 fields; five fields",
		"0 * * * * *":           "has 6 fields; five fields",
		"TZ=UTC":                `belongs in "timezone"`,
		"CRON_TZ=UTC * * * * *": `belongs in "timezone"`,
		"@every 1s":             "unknown descriptor",
		"@reboot":               "unknown descriptor",
		"60 * * * *":            `the minute is "60"; allowed are *, 0 to 59`,
		", * * * *":             "the minute",
		"*-5 * * * *":           "the minute",
		"*/0 * * * *":           "steps from 1 to 60",
		"*/61 * * * *":          "steps from 1 to 60",
		"0 22-2 * * *":          "rising ranges",
		"0 0 L * *":             "the day of month",
		"0 0 * 13 *":            "the month",
		"0 0 * * 8":             "the day of week",
		"0 0 * * 8-7":           "the day of week",
		"0 0 * * x-7":           "the day of week",
		"0 0 * * 1#2":           "the day of week",
		"0 0 30 2 *":            "never matches",
		"0 0 31 4,6 *":          "never matches",
	} {
		_, err := cron.Parse(text)
		require.ErrorContains(t, err, want, text)
	}
}

func TestOnlyIANAZonesAreAllowed(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Etc/GMT+5", "America/Argentina/Buenos_Aires", "America/Port-au-Prince", "EST5EDT"} {
		zone, err := cron.Zone(name)
		require.NoError(t, err)
		require.Equal(t, name, zone.String())
	}
	for _, name := range []string{"Local", "localtime", "right/UTC", "Mars/Olympus", "Europe", "+01:00", "Europe//Berlin"} {
		_, err := cron.Zone(name)
		require.ErrorContains(t, err, "an IANA name", name)
	}
}

func FuzzAcceptedExpressionsBecomeDue(f *testing.F) {
	for _, text := range []string{"* * * * *", "@daily", "30 2 * MAR sun", "*/7 1-5,23 29 2 *", "0 0 31 2 *"} {
		f.Add(text, uint32(1_800_000_000))
	}
	zone, err := cron.Zone("Europe/Rome")
	require.NoError(f, err)
	f.Fuzz(func(t *testing.T, text string, seconds uint32) {
		e, err := cron.Parse(text)
		if err != nil {
			return
		}
		stored, err := cron.Parse(e.String())
		require.NoError(t, err)
		after := time.Unix(int64(seconds), 0)
		require.True(t, e.Next(after, zone).After(after))
		require.Equal(t, e.Next(after, zone), stored.Next(after, zone))
	})
}
