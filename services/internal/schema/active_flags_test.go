package schema_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/schema"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

// Before generation 9, retryDelay and maxSize applied only together with a flag.
func TestUpgradeZeroesInactiveDelaysAndSizes(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	exec(t, db, `ALTER TABLE queen.queues ALTER retry_limit SET DEFAULT 3, ALTER retry_delay SET DEFAULT 1000, ALTER retry_backoff SET DEFAULT 1;
		INSERT INTO queen.queues (name, max_queue_size, retry_delay_active, max_size_active) VALUES ('delay', 5, TRUE, FALSE), ('size', 5, FALSE, TRUE);
		INSERT INTO queen.system_state VALUES ('queue_defaults', '{"options": {"retryDelay": 70, "retryDelayActive": false, "maxSize": 8, "ttl": 9}, "columns": {}}')`)
	converted := map[string]string{
		`{"leaseTime": 5}`:                               `{"leaseTime": 5}`,
		`{"retryDelay": 1000}`:                           `{"retryDelay": 0}`,
		`{"retryDelay": 1000, "retryDelayActive": true}`: `{"retryDelay": 1000}`,
		`{"retryDelay": 5, "maxSize": 6}`:                `{"retryDelay": 5, "maxSize": 6}`,
		`{"retryDelayActive": true}`:                     `{"retryDelay": 70}`,
		`{"maxSizeActive": false}`:                       `{"maxSize": 0}`,
	}
	tenants := map[string]uuid.UUID{}
	for options := range converted {
		tenants[options] = uuid.New()
		scan[int](t, db, `INSERT INTO queen.queue_defaults VALUES ($1, $2::TEXT::JSONB, '{"retry_delay": 1}') RETURNING 1`, tenants[options], options)
	}
	upgrade := func() {
		exec(t, db, `UPDATE queen.schema_files SET sha256 = 'older'`)
		_, err := schema.Apply(t.Context(), db, schema.Options{})
		require.NoError(t, err)
	}
	upgrade()
	exec(t, db, `INSERT INTO queen.queues (name, max_queue_size) VALUES ('new', 3)`)
	upgrade()

	require.JSONEq(t, `{"delay": [3, 1000, 1, 0], "size": [3, 0, 1, 5], "new": [10, 2000, 2, 3]}`, scan[string](t, db,
		`SELECT jsonb_object_agg(name, jsonb_build_array(retry_limit, retry_delay, retry_backoff, max_queue_size))::TEXT FROM queen.queues`))
	require.JSONEq(t, `{"options": {"retryDelay": 0, "maxSize": 8}, "columns": {"retry_delay": 0, "max_queue_size": 8}}`,
		scan[string](t, db, `SELECT value::TEXT FROM queen.system_state WHERE key = 'queue_defaults'`))
	for options, want := range converted {
		require.JSONEq(t, want, scan[string](t, db,
			`SELECT options::TEXT FROM queen.queue_defaults WHERE tenant_id = $1 AND columns = queen.queue_columns_v1(options)`, tenants[options]), options)
	}
}
