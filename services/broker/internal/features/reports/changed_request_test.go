package reports_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/reports"
)

func TestParseChanged(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 5, 6, 7, 8, 9, 123456000, time.UTC)
	after, none := "n.70", "\uFFFD"
	for body, want := range map[string][]reports.ChangedEntry{
		`{"entries":[]}`: {},
		`{}`:             {},
		`{"entries":[{"queue":"a"},{"queue":"b","since":null,"after":null,"limit":null}]}`: {
			{Queue: "a", Limit: 1000}, {Queue: "b", Limit: 1000},
		},
		`{"entries":[{"queue":"a","since":"2026-05-06T09:08:09.123456+02:00","after":"n.70","limit":7}]}`: {
			{Queue: "a", Since: &at, After: &after, Limit: 7},
		},
		`{"entries":[{"queue":"a","limit":0},{"queue":"b","limit":-3},{"queue":"c","limit":1001},{"queue":"d","limit":1e300}]}`: {
			{Queue: "a", Limit: 1}, {Queue: "b", Limit: 1}, {Queue: "c", Limit: 1000}, {Queue: "d", Limit: 1000},
		},
		`{"entries":[{"queue":"a","after":"\u0000"}]}`: {{Queue: "a", After: &none, Limit: 1000}},
	} {
		got, _, err := reports.ReadChanged([]byte(body))
		require.NoError(t, err, body)
		for i := range got {
			if got[i].Since != nil {
				utc := got[i].Since.UTC()
				got[i].Since = &utc
			}
		}
		require.Equal(t, want, got, body)
	}
}

func TestParseChangedErrors(t *testing.T) {
	t.Parallel()
	many := func(n int) string {
		return `{"entries":[` + strings.TrimSuffix(strings.Repeat(`{"queue":"q"},`, n), ",") + `]}`
	}
	_, _, err := reports.ReadChanged([]byte(many(reports.ChangedEntriesMax)))
	require.NoError(t, err)
	for body, text := range map[string]string{
		many(reports.ChangedEntriesMax + 1):                                       "entries: at most 64 are allowed",
		`{"entries":[{"queue":"a"},{"limit":1}]}`:                                 "entries[1].queue: a name is needed",
		`{"entries":[{"queue":""}]}`:                                              "entries[0].queue: a name is needed",
		`{"entries":[{"queue":"a","since":"yesterday"}]}`:                         `entries[0].since: an RFC 3339 instant, a date,`,
		`{"entries":[{"queue":` + strconv.Quote(strings.Repeat("x", 256)) + `}]}`: "entries[0].queue: longer than 255 characters",
		`{"entries":{}}`:                          "entries: an array is allowed here, got an object",
		`{"entries":[{"queue":"a"},7]}`:           "entries[1]: an object is allowed here, got a number",
		`{"entries":[{"queue":5}]}`:               "entries[0].queue: a string is allowed here, got a number",
		`{"entries":[{"queue":"a","since":{}}]}`:  "entries[0].since: a string is allowed here, got an object",
		`{"entries":[{"queue":"a","after":[]}]}`:  "entries[0].after: a string is allowed here, got an array",
		`{"entries":[{"queue":"a","limit":"x"}]}`: `entries[0].limit: a whole number from 1 to 1000 is allowed here, got "x"`,
		`{"entries":[{"queue":"a","limit":2.5}]}`: "entries[0].limit: a whole number from 1 to 1000 is allowed here, got 2.5",
		`{"entries":[{"queue":"a","queue":"b"}]}`: `entries[0]: key "queue" is given twice`,
		`[]`:               "an object is allowed here, got an array",
		``:                 "the body is empty",
		`{"entries":[]} x`: "1 bytes follow the JSON object",
	} {
		_, _, err := reports.ReadChanged([]byte(body))
		require.ErrorContains(t, err, text, body)
	}
}
