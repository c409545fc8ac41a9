package kv_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/features/kv"
)

// numberedKeys is a store whose keys are the numbers from 1 to last.
type numberedKeys struct {
	kv.Store
	last int
}

func (n numberedKeys) KVList(_ context.Context, _ uuid.UUID, p kv.Page) (json.RawMessage, error) {
	at, _ := strconv.Atoi(p.After) // 0 on the first page
	var rows []map[string]string
	for ; at < n.last && len(rows) < p.Limit; at++ {
		rows = append(rows, map[string]string{"key": fmt.Sprintf("%05d", at+1)})
	}
	return json.Marshal(map[string]any{"rows": rows, "truncated": at < n.last})
}

func TestSearchExaminesALimitedNumberOfKeys(t *testing.T) {
	t.Parallel()
	// The clock stands still here, so the time limit cannot end a call first.
	synctest.Test(t, func(t *testing.T) {
		search := func(keys int, after string) string {
			s := newService(t, config.KV{}, numberedKeys{last: keys}, quotas{})
			page, err := s.List(t.Context(), tenant, kv.Page{Namespace: "n", Contains: "absent", After: after})
			require.NoError(t, err)
			return string(page)
		}
		const complete = `{"rows":[],"truncated":false,"nextAfter":null,"bytes":0}`
		require.JSONEq(t, complete, search(20_000, ""))
		require.JSONEq(t, `{"rows":[],"truncated":true,"nextAfter":"20000","bytes":0}`, search(20_001, ""))
		require.JSONEq(t, complete, search(20_001, "20000"))
	})
}
