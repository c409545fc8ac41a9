package deliver_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/deliver"
)

func TestPopsByLabelShareOneStatement(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		var outs []<-chan result
		for i := range 250 {
			q := query(true, 10*time.Second)
			q.Namespace, q.Task = "n", strconv.Itoa(i)
			outs = append(outs, b.start(t.Context(), deliver.Request{Tenant: tenant, Route: deliver.Discover, Query: q}))
		}
		for _, out := range outs {
			require.NoError(t, (<-out).err)
		}
		require.InDelta(t, 12, b.store.probeStatements, 2)
	})
}
