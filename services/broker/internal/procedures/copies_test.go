package procedures_test

import (
	"encoding/json"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

// Operations can be as large as a request body, so they must be copied only once, into the send
// buffer.
//
//nolint:paralleltest // what is measured is of the whole process
func TestOperationsAreCopiedOnce(t *testing.T) {
	b := setup(t)
	long := strings.Repeat("AAAA", 256<<10)
	schedule := json.RawMessage(`[{"op":"schedule","queue":"q","timerKey":"k","delayMs":60000,"txn":"t","payload":"` + long + `"}]`)
	rejected := json.RawMessage(`[{"op":"put","ns":"n","key":"k","value":"` + long + `","forever":true}]`)
	for name, call := range map[string]func() error{
		"timers": func() error {
			_, err := b.store.TimersApply(t.Context(), store.DefaultTenant(), "", schedule)
			return err
		},
		"keys": func() error {
			_, err := b.store.KVApply(t.Context(), store.DefaultTenant(), rejected)
			var tooLarge *store.KVRequestError
			require.ErrorAs(t, err, &tooLarge)
			return nil
		},
	} {
		require.NoError(t, call(), "the connection is there now")
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		require.NoError(t, call())
		runtime.ReadMemStats(&after)
		// The limit allows for the send buffer growing in steps.
		require.Less(t, float64(after.TotalAlloc-before.TotalAlloc)/float64(len(long)), 2.5, name)
	}
}
