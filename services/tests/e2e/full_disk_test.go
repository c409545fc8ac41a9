package e2e_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// A trigger raises the SQLSTATE that PostgreSQL raises when a table cannot grow.
func TestAPushToAFullDiskIsA503(t *testing.T) {
	t.Parallel()
	b, q := harness.StartOne(t, "QUEEN_PUSH_DEADLINE_MS=1000"), queueName(t)
	b.DB.Exec(t, `CREATE FUNCTION public.disk_full() RETURNS trigger LANGUAGE plpgsql AS
		$$ BEGIN RAISE EXCEPTION 'could not extend file' USING ERRCODE = 'disk_full'; END $$`)
	b.DB.Exec(t, `CREATE TRIGGER disk_full BEFORE INSERT ON queen.log_segments FOR EACH ROW EXECUTE FUNCTION public.disk_full()`)

	a := b.Post(t, "/api/v1/push", `{"items":[{"queue":"`+q+`","payload":1}]}`)
	require.Equal(t, http.StatusServiceUnavailable, a.Status, a)
	require.Equal(t, "1", a.Header.Get("Retry-After"))
	require.Equal(t, "failed", a.Objects(t)[0]["status"])
	require.NotEmpty(t, a.Objects(t)[0]["detail"])
}
