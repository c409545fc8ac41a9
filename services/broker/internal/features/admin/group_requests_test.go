package admin_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestSeekBodies(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]admin.Seek{
		``:                                     {Empty: true},
		" \n":                                  {Empty: true},
		`{}`:                                   {Empty: true},
		`{"toEnd":true}`:                       {ToEnd: true},
		`{"toEnd":false}`:                      {},
		`{"toEnd":null,"timestamp":null}`:      {},
		`{"timestamp":"2026-01-01T00:00:00Z"}`: {Timestamp: "2026-01-01T00:00:00Z"},
		`{"timestamp":null,"to_end":"true"}`:   {ToEnd: true},
	} {
		got, _, err := admin.ReadSeek([]byte(body))
		require.NoError(t, err, body)
		require.Equal(t, want, got, body)
		err = got.Check()
		require.Equal(t, want.ToEnd || want.Timestamp != "", err == nil, body)
	}
	require.EqualError(t, admin.Seek{}.Check(), admin.SeekTargets)
	for body, text := range map[string]string{
		`null`:                        "an object is allowed here, got null",
		`{"toEnd":1}`:                 "toEnd: a boolean is allowed here, got a number",
		`{"toEnd":true,"toEnd":true}`: `key "toEnd" is given twice`,
		`{"timestamp":{}}`:            "timestamp: a string is allowed here, got an object",
		`{"other":{"toEnd":true}}`:    `unknown member "other"; the known ones are toEnd, timestamp, toStart, offset, ordered`,
		`{} {}`:                       "2 bytes follow the JSON object",
	} {
		_, _, err := admin.ReadSeek([]byte(body))
		require.EqualError(t, err, text, body)
	}
}

func TestSubscriptionBodies(t *testing.T) {
	t.Parallel()
	_, _, err := admin.ReadSubscription([]byte(`{"queue":"q","subscriptionTimestamp":"2026-01-01"}`))
	require.ErrorContains(t, err, "all queues of the group")
	at, _, err := admin.ReadSubscription([]byte(`{"subscriptionTimestamp":"2026-01-01"}`))
	require.NoError(t, err)
	require.Equal(t, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), at)
	for body, text := range map[string]string{
		`{}`:                             "missing field `subscriptionTimestamp`: an RFC 3339 instant is needed",
		`{"subscriptionTimestamp":null}`: "missing field `subscriptionTimestamp`: an RFC 3339 instant is needed",
		`{"subscriptionTimestamp":""}`:   "missing field `subscriptionTimestamp`: an RFC 3339 instant is needed",
		`{"subscriptionTimestamp":7}`:    "subscriptionTimestamp: " + wire.TimeForms + " is allowed here, got 7",
		`{"subscriptionTimestamp":"so"}`: "subscriptionTimestamp: " + wire.TimeForms + ` is allowed here, got "so"`,
		`{"subscriptionTimestamp":true}`: "subscriptionTimestamp: a string is allowed here, got a boolean",
		`{"subscriptionTimestamp":"a"}]`: "1 bytes follow the JSON object",
		``:                               "the body is empty; a JSON object is needed",
	} {
		_, _, err := admin.ReadSubscription([]byte(body))
		require.EqualError(t, err, text, body)
	}
}
