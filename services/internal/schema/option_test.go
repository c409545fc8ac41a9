package schema_test

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/schema"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/wire"
	queensql "github.com/queenmq/queen/sql"
)

// withExampleOption returns the embedded files plus the three lines that declare a queue option.
func withExampleOption(t *testing.T) fstest.MapFS {
	t.Helper()
	fsys := fstest.MapFS{}
	require.NoError(t, fs.WalkDir(queensql.Files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			fsys[name] = &fstest.MapFile{}
			fsys[name].Data, err = queensql.Files.ReadFile(name)
		}
		return err
	}))
	insertBefore := func(name, anchor, line string) {
		text := string(fsys[name].Data)
		require.Contains(t, text, anchor)
		fsys[name].Data = []byte(strings.Replace(text, anchor, line+"\n"+anchor, 1))
	}
	insertBefore("tables/01_queues.sql", "    priority ", "example_size INTEGER DEFAULT 7,")
	insertBefore(fmt.Sprintf("migrations/%03d/tables.sql", schema.Generation), "-- Generation",
		"ALTER TABLE IF EXISTS queen.queues ADD COLUMN IF NOT EXISTS example_size INTEGER DEFAULT 7;")
	insertBefore("procedures/012_configure/options.sql", "('priority',", "('exampleSize', 'example_size', 'integer', '7', 1, 100),")
	return fsys
}

func TestAQueueOptionNeedsThreeLinesOfSQL(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	exec(t, db, `SELECT queen.configure_queue_v3('q', '{}', '00000000-0000-0000-0000-000000000001', '{}')`)
	files := withExampleOption(t)
	_, err := schema.ApplyFS(t.Context(), db, files, schema.Options{})
	require.NoError(t, err)

	require.Equal(t, "7", scan[string](t, db, `SELECT queen.get_queue_v2('q') #>> '{options,exampleSize}'`))
	for _, c := range []struct{ options, want string }{
		{`{"exampleSize": 500}`, "100"},
		{`{"_merge": true}`, "100"},
		{`{"exampleSize": null}`, "7"},
	} {
		require.Equal(t, c.want, scan[string](t, db, `SELECT queen.configure_queue_v3('q', $1::TEXT::JSONB, '00000000-0000-0000-0000-000000000001', '{}') #>> '{options,exampleSize}'`, c.options))
		require.Equal(t, c.want, scan[string](t, db, `SELECT r_options ->> 'exampleSize' FROM queen.queues, queen.queue_settings_v2(name, tenant_id)`))
	}
	require.Equal(t, "exampleSize", scan[string](t, db, `SELECT queen.configure_queue_v3('q', '{"exampleSize": true}', '00000000-0000-0000-0000-000000000001', '{}') ->> 'invalid'`))

	exec(t, db, `UPDATE queen.schema_files SET sha256 = 'other' WHERE name = 'schema.sql'`)
	session(t, db, `LOCK TABLE queen.queues IN ROW EXCLUSIVE MODE`)
	ctx, log := withoutWaiting(t)
	_, err = schema.ApplyFS(ctx, db, files, schema.Options{Logger: log})
	require.NoError(t, err, "re-applying does not lock the table when the column exists")
}

func TestReplacingOptionsResetsOnlyThoseThatTheCallerKnows(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	_, err := schema.ApplyFS(t.Context(), db, withExampleOption(t), schema.Options{})
	require.NoError(t, err)
	tenant := store.DefaultTenant()
	through := func(call string) func(string) []byte {
		return func(queue string) []byte { return scan[[]byte](t, db, `SELECT queen.`+call, queue, tenant) }
	}
	var known []string
	for _, option := range wire.QueueOptions() {
		known = append(known, option.Name)
	}
	thisBuild := through(`configure_queue_v3($1, '{}', $2, '{` + strings.Join(known, ",") + `}')`)
	type options struct{ ExampleSize, LeaseTime, RetryMaxDelay int }
	type result struct{ Options options }
	decode := func(doc []byte) (r result) {
		require.NoError(t, json.Unmarshal(doc, &r))
		return r
	}
	for name, c := range map[string]struct {
		replace func(queue string) []byte
		want    result
	}{
		"this build":            {thisBuild, result{options{50, 300, 300000}}},
		"knows only the option": {through(`configure_queue_v3($1, '{}', $2, '{exampleSize}')`), result{options{7, 9, 4}}},
		"knows a later option":  {through(`configure_queue_v3($1, '{}', $2, '{exampleSize,leaseTime,later}')`), result{options{7, 300, 4}}},
	} {
		require.Equal(t, result{Options: options{7, 300, 300000}}, decode(c.replace(name)), "%s: a new queue has every default", name)
		through(`configure_queue_v3($1, '{"exampleSize": 50, "leaseTime": 9, "retryMaxDelay": 4}', $2, '{}')`)(name)
		require.Equal(t, c.want, decode(c.replace(name)), name)
	}
}
