package manual

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
	"github.com/queenmq/queen/services/tests/internal/process"
)

// The page's first SQL block runs as the owner, and the others as the role that it creates. Roles
// belong to a whole server, so the test has its own.
func TestSQLExamplesSendAndConsume(t *testing.T) {
	t.Parallel()
	const page = "docs/sql.md"
	inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Sweepers: 1, Server: true})
	shop := inst.DB.URL("PG_USER=shop", "PG_PASSWORD=...")
	url, program := inst.Server.URL(inst.DB.Name), ""
	for _, b := range readBlocks(t, page) {
		switch b.language {
		case "sql":
			psql := exec.CommandContext(t.Context(), inst.Server.Program("psql"), "--no-psqlrc", "--set=ON_ERROR_STOP=1", url)
			psql.Stdin = strings.NewReader(b.text)
			output, err := psql.CombinedOutput()
			require.NoError(t, err, "%s:%d: %s", page, b.line, output)
			url = shop
		case "go":
			program = b.text
		}
	}

	require.Contains(t, program, address)
	dir := t.TempDir()
	source, binary := filepath.Join(dir, "main.go"), filepath.Join(dir, "consumer")
	require.NoError(t, os.WriteFile(source, []byte(strings.ReplaceAll(program, "http://"+address, inst.URL)), 0o600))
	require.NoError(t, process.Build(t.Context(), root, source, binary))
	consumer, err := process.Start("consumer", binary, []string{"DATABASE_URL=" + shop}, t.Output())
	require.NoError(t, err)
	defer consumer.Kill()

	harness.Eventually(t, time.Minute, "three messages are acknowledged", func() bool {
		return harness.Value[int](t, inst.DB, `SELECT COALESCE(sum(committed + 1), 0)::int FROM queen.log_consumers`) >= 3
	})
	require.Equal(t, "7 paid, 7 shipped, 8 paid", harness.Value[string](t, inst.DB,
		`SELECT string_agg(concat(event->>'id', ' ', event->>'state'), ', ' ORDER BY event->'id', id) FROM shop.order_history`))
}
