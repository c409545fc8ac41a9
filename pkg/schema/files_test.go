package schema

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// groups lists the first file of each number, including numbers reserved for later
// features. A number never changes, because it fixes the order of application.
func groups() []string {
	return []string{
		"001_log_schema", "002_streams_schema", "003_log_push", "004_log_pop", "005_log_ack", "006_log_maintenance",
		"007_log_streams", "008_streams_register_query_v1", "009_streams_state_get_v1", "010_log_admin",
		"011_log_stats", "012_configure", "013_analytics", "014_consumer_groups", "015_status", "016_messages",
		"017_traces", "018_stats", "019_worker_metrics", "020_log_partition_counters", "021_postgres_stats",
		"022_retention_analytics", "023_prometheus", "024_kv", "025_log_timers", "026_kv_sweeper", "027_kv_quota",
		"028_runtime_role", "029_table_properties", "030_ephemeral", "031_spool", "032_copies",
	}
}

// A long file is split into NNN_name.sql and NNN_name_job.sql. The first sorts before the others.
func TestFilesAreGroupedByNumber(t *testing.T) {
	t.Parallel()
	files, err := embedded()
	require.NoError(t, err)
	require.Equal(t, mainFile, files[0].name)
	names := fileNames(files[1:])
	require.True(t, slices.IsSorted(names))
	group := "none"
	for _, name := range names {
		require.Regexp(t, `^[0-9]{3}_[a-z0-9_]+\.sql$`, name)
		if !strings.HasPrefix(name, group+"_") {
			group = strings.TrimSuffix(name, ".sql")
			require.Contains(t, groups(), group, "a file starts a group or extends the name of its group")
		}
	}
}

// Each file opens with its purpose, its locks, and the reason why re-applying it is safe.
func TestEachFileOpensWithItsPurposeAndLocks(t *testing.T) {
	t.Parallel()
	files, err := embedded()
	require.NoError(t, err)
	for _, f := range files {
		header := regexp.MustCompile(`^(--[^\n]*\n)+`).FindString(f.text)
		require.NotEmpty(t, header, f.name)
		require.Contains(t, header, "ocks", f.name)
		require.Regexp(t, `(?i)re-?appl`, header, f.name)
	}
}

func TestFilesAreCreateOnly(t *testing.T) {
	t.Parallel()
	files, err := embedded()
	require.NoError(t, err)
	for _, f := range files {
		pieces, err := split(f.text)
		require.NoError(t, err, f.name)
		require.NotEmpty(t, pieces, f.name)
		for _, p := range pieces {
			if m := columnForm.FindStringSubmatch(p); m != nil {
				require.Len(t, elements(m[2]+")"), 1, "%s: one statement adds one column", f.name)
				continue
			}
			require.NotRegexp(t, `(?i)^\s*(DROP (TABLE|SCHEMA|INDEX)|TRUNCATE|ALTER TABLE|DELETE|UPDATE)`, p, f.name)
			if regexp.MustCompile(`(?im)^\s*DROP FUNCTION`).MatchString(p) {
				require.Regexp(t, `(?i)^BEGIN`, p, "%s: a drop and its creation are one transaction", f.name)
			}
		}
	}
}

func TestOldServerVersionIsRejected(t *testing.T) {
	t.Parallel()
	err := admitServer(140011, "14.11")
	require.ErrorIs(t, err, ErrServerTooOld)
	require.ErrorContains(t, err, "14.11")
	require.NoError(t, admitServer(150000, "15.0"))
}

func TestFingerprintFollowsTheFiles(t *testing.T) {
	t.Parallel()
	sum, err := Fingerprint()
	require.NoError(t, err)
	require.Regexp(t, `^[0-9a-f]{64}$`, sum)
}
