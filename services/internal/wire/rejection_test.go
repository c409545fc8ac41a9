package wire_test

import (
	"io"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/wire"
)

func TestRejectionOmitsEmptyMembers(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		rejection  wire.RejectionError
		body, text string
	}{
		"a code alone": {
			wire.RejectionError{Code: wire.CodeFeatureGated},
			`{"error":"feature_gated"}`, "feature_gated",
		},
		"a reason": {
			wire.RejectionError{Code: "kv_unavailable", Reason: "kv_timeout", RetryAfter: time.Second, Hint: "h", Cause: io.EOF},
			`{"error":"kv_unavailable","reason":"kv_timeout"}`, "kv_unavailable: kv_timeout",
		},
		"a detail that needs escapes": {
			wire.RejectionError{Code: "kv_bad_request", Reason: "kv_bad_key", Detail: `key "a"`},
			`{"error":"kv_bad_request","reason":"kv_bad_key","detail":"key \"a\""}`, `kv_bad_request: kv_bad_key: key "a"`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.JSONEq(t, tc.body, marshal(t, &tc.rejection))
			require.EqualError(t, &tc.rejection, tc.text)
		})
	}
}

func TestRetryIsInWholeSecondsRoundedUp(t *testing.T) {
	t.Parallel()
	for after, seconds := range map[time.Duration]int{
		-time.Second: 0, 0: 0, 1: 1, time.Second: 1, time.Second + 1: 2, math.MaxInt64 - time.Second: 9223372036,
	} {
		require.Equal(t, seconds, (&wire.RejectionError{RetryAfter: after}).RetrySeconds(), after)
	}
}
