package e2e_test

import (
	"net/http"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// strayVariables returns variables that a shell, a hosting platform or a file saved on Windows can
// leave in the environment.
func strayVariables() []string {
	return []string{
		"DATABASE_URL=postgres://me:sesame@127.0.0.1/mine", "PG_PASS=sesame", "DB_SSL=true", "PGSERVICE=none", "PGPORT=abc",
		"PGOPTIONS=-c default_transaction_read_only=on",
		"OTEL_RESOURCE_ATTRIBUTES=team", "OTEL_SDK_DISABLED=maybe", "OTEL_TRACES_SAMPLER=sometimes", "QUEEN_OPS_ADDR=\r",
	}
}

func requireStrayWarnings(t *testing.T, log string) {
	t.Helper()
	for _, want := range []string{"DATABASE_URL.*PG_URL", `PG_PASS\b.*PG_PASSWORD`, "DB_SSL.*PG_USE_SSL", "OTEL_RESOURCE_ATTRIBUTES", "OTEL_SDK_DISABLED"} {
		require.Regexp(t, "WARN.*"+want, log)
	}
	require.NotContains(t, log, "sesame")
}

func TestStrayVariablesAreReportedAndDoNotStopTheBoot(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	out, err := b.Run(t, strayVariables(), "migrate")
	require.NoError(t, err, out)
	requireStrayWarnings(t, out)

	noDatabase := slices.Concat(strayVariables(), []string{
		"PG_HOST=127.0.0.1\r", "PG_PORT=" + strconv.Itoa(freeport.For(t)) + "\r", "PG_PASSWORD=sesame\r", "QUEEN_BOOT_DB_WAIT_MS=0",
	})
	for _, run := range []func(testing.TB, *harness.Database, []string, ...string) harness.Ended{harness.Maintain, harness.Sweep} {
		ended := run(t, b.DB, strayVariables(), "run-once")
		require.Zero(t, ended.Code, ended.Stderr)
		requireStrayWarnings(t, ended.Stderr)

		ended = run(t, b.DB, noDatabase)
		require.Equal(t, 1, ended.Code)
		require.Regexp(t, `PostgreSQL at 127\.0\.0\.1:\d+ did not answer`, ended.Stderr)
		require.Regexp(t, "WARN.*PG_PASSWORD.*carriage return", ended.Stderr)
		requireStrayWarnings(t, ended.Stderr)
	}
}

func TestThePropagatorsDecideWhichHeaderNamesTheTrace(t *testing.T) {
	t.Parallel()
	c := harness.StartCollector(t)
	b := harness.StartOne(t, append(c.Env(), "OTEL_PROPAGATORS=B3,pigeon")...)
	_, traceparent := sampledTrace(1)
	trace, _ := sampledTrace(2)
	_, err := b.Call(t.Context(), http.MethodGet, "/api/v1/resources/queues", nil, "b3", trace+"-00f067aa0ba902b7-1", "traceparent", traceparent)
	require.NoError(t, err)
	require.Equal(t, "00f067aa0ba902b7", c.Await(t, "the request", named(trace, "GET /api/v1/resources/queues")).Parent)
	require.Regexp(t, "WARN.*OTEL_PROPAGATORS.*pigeon", b.Log())
}
