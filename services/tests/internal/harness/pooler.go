package harness

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/internal/process"
)

// StartPgBouncer runs PgBouncer in front of a database until the test ends, and returns the
// environment that makes a service connect through it. settings are lines added to the
// configuration that docs/configuration.md asks for. If PgBouncer is not installed the test is skipped, except in CI.
func StartPgBouncer(t testing.TB, db *Database, settings ...string) []string {
	t.Helper()
	path, err := exec.LookPath("pgbouncer")
	if err != nil {
		path, err = exec.LookPath("/usr/sbin/pgbouncer") // not on a Debian user's PATH
	}
	if err != nil && os.Getenv("CI") == "" {
		t.Skip("needs pgbouncer")
	}
	require.NoError(t, err)

	host, serverPort, err := net.SplitHostPort(db.address)
	require.NoError(t, err)
	port, dir := freeport.For(t), t.TempDir()
	users, ini := filepath.Join(dir, "users"), filepath.Join(dir, "pgbouncer.ini")
	require.NoError(t, os.WriteFile(users, fmt.Appendf(nil, "%q %q\n", db.setting("PG_USER"), db.setting("PG_PASSWORD")), 0o600))
	require.NoError(t, os.WriteFile(ini, fmt.Appendf(nil, `[databases]
%s = host=%s port=%s
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = trust
auth_file = %s
tcp_user_timeout = 10000
tcp_keepidle = 5
tcp_keepintvl = 5
tcp_keepcnt = 3
%s
`, db.Name, host, serverPort, port, users, strings.Join(settings, "\n")), 0o600))

	args := []string{ini}
	if os.Geteuid() == 0 { // PgBouncer does not run as root; it reads its files before it changes user
		args = []string{"--user=nobody", ini}
	}
	log := &outputLog{}
	log.watch(t, "PgBouncer")
	proc, err := process.Start("pgbouncer", path, nil, log, args...)
	require.NoError(t, err)
	t.Cleanup(proc.Kill)
	Eventually(t, bootTimeout, "PgBouncer listens", func() bool { return strings.Contains(log.text(0), "process up") })
	return []string{"PG_HOST=127.0.0.1", "PG_PORT=" + strconv.Itoa(port)}
}

// setting returns the value of one of the database's connection variables.
func (d *Database) setting(name string) (value string) {
	for _, entry := range d.env {
		if v, ok := strings.CutPrefix(entry, name+"="); ok {
			value = v
		}
	}
	return value
}
