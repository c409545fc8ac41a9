package harness

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/internal/process"
)

// memberConfig takes the name, the addresses of the REST API, etcd and PostgreSQL, the member's
// folder and that of PostgreSQL's programs. A shorter ttl would cause failovers on a busy machine.
//
// It uses version 2 of etcd's API. With version 3, a thawed Patroni 3.0.2 can overwrite the leader
// key of its successor, which then discards all its commits.
const memberConfig = `scope: queen
name: %[1]s
restapi: {listen: %[2]q, connect_address: %[2]q}
etcd: {host: %[3]q}
watchdog: {mode: "off"}
bootstrap:
  dcs:
    ttl: 10
    loop_wait: 1
    retry_timeout: 4
    synchronous_mode: true
    synchronous_mode_strict: true
    postgresql:
      use_pg_rewind: true
      remove_data_directory_on_rewind_failure: true
      parameters: {max_connections: 200, wal_keep_size: 256MB}
postgresql:
  listen: %[4]q
  connect_address: %[4]q
  data_dir: "%[5]s/data"
  pgpass: "%[5]s/pgpass"
  bin_dir: %[6]q
  authentication:
    superuser: {username: postgres}
    replication: {username: postgres}
  basebackup: {checkpoint: fast}
  parameters: {unix_socket_directories: "", fsync: "off", shared_buffers: 64MB, log_checkpoints: "off", wal_retrieve_retry_interval: 500ms}
`

// Member is one Patroni process with its PostgreSQL. Its methods are not safe for concurrent use.
type Member struct {
	Name string
	// DB is the database on this server alone, whatever its role.
	DB *Database

	dir     string
	account *syscall.Credential // nil for the test's own
	api     *Client
	log     *os.File
	patroni *process.Process // nil while the member is down
	frozen  process.Frozen
}

func newMember(t testing.TB, name, etcd, programs string) *Member {
	t.Helper()
	dir, err := os.MkdirTemp(current.data, "patroni-") //nolint:usetesting // the account of PostgreSQL must reach it
	require.NoError(t, err)
	api := freeport.Address(freeport.For(t))
	m := &Member{Name: name, DB: serverDatabase(t, freeport.For(t)), dir: dir, api: NewClient("http://" + api)}
	require.NoError(t, os.WriteFile(m.config(), fmt.Appendf(nil, memberConfig, name, api, etcd, m.DB.address, dir, programs), 0o600))
	// PostgreSQL would inherit a pipe, and a wait for Patroni would then wait for it too.
	m.log, err = os.Create(filepath.Join(dir, "log"))
	require.NoError(t, err)
	t.Cleanup(func() {
		if text, err := os.ReadFile(m.log.Name()); err == nil && t.Failed() {
			t.Logf("%s wrote:\n%s", name, text[max(0, len(text)-outputShown):])
		}
		if m.patroni != nil {
			m.patroni.Kill()
			// Unlike SIGKILL, this lets the server free its shared memory.
			if pid := m.postmaster(); pid != 0 && syscall.Kill(pid, syscall.SIGQUIT) == nil {
				Eventually(t, bootTimeout, "the server has ended", func() bool { return m.postmaster() == 0 })
			}
		}
		require.NoError(t, m.log.Close())
	})
	return m
}

func (m *Member) data() string   { return filepath.Join(m.dir, "data") }
func (m *Member) config() string { return filepath.Join(m.dir, "patroni.yml") }

// useOwnerOf makes the member run as the owner of another server's data if the test runs as root,
// which PostgreSQL rejects.
func (m *Member) useOwnerOf(t testing.TB, data string) {
	t.Helper()
	if os.Geteuid() != 0 {
		return
	}
	var owner syscall.Stat_t
	require.NoError(t, syscall.Stat(data, &owner))
	m.account = &syscall.Credential{Uid: owner.Uid, Gid: owner.Gid}
	require.NoError(t, filepath.WalkDir(m.dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, int(owner.Uid), int(owner.Gid)))
	}))
}

// Start starts Patroni, which decides on the server's role. It does not wait for the server.
func (m *Member) Start(t testing.TB) {
	t.Helper()
	var err error
	m.patroni, err = process.StartAs(m.account, m.dir, "patroni", []string{"PATH=" + os.Getenv("PATH"), "HOME=" + m.dir}, m.log, m.config())
	require.NoError(t, err)
}

// Stop ends Patroni, which shuts its server down.
func (m *Member) Stop(t testing.TB) {
	t.Helper()
	require.NoError(t, m.patroni.Stop())
	m.patroni = nil
}

// FreezePatroni suspends Patroni and leaves its server running.
func (m *Member) FreezePatroni(t testing.TB) {
	t.Helper()
	m.freeze(t, m.patroni.PID())
}

// Freeze suspends Patroni and its server, as if their machine hung.
func (m *Member) Freeze(t testing.TB) {
	t.Helper()
	m.FreezePatroni(t)
	if pid := m.postmaster(); pid != 0 {
		m.freeze(t, pid)
	}
}

// postmaster returns the id of that process, which is no child of Patroni, or 0 if it is down.
func (m *Member) postmaster() int {
	text, _ := os.ReadFile(filepath.Join(m.data(), "postmaster.pid"))
	var pid int
	if _, err := fmt.Sscan(string(text), &pid); err == nil && pid > 1 && syscall.Kill(pid, 0) == nil {
		return pid
	}
	return 0
}

func (m *Member) freeze(t testing.TB, pid int) {
	t.Helper()
	frozen, err := process.Freeze(context.WithoutCancel(t.Context()), pid)
	m.frozen = append(m.frozen, frozen...)
	t.Cleanup(func() { m.Thaw(t) }) // as in Node.Freeze
	require.NoError(t, err)
}

// Thaw continues what is frozen.
func (m *Member) Thaw(t testing.TB) {
	t.Helper()
	require.NoError(t, m.frozen.Thaw())
}

// Kill ends Patroni and its server at once.
func (m *Member) Kill(t testing.TB) {
	t.Helper()
	m.Freeze(t)
	require.NoError(t, m.frozen.Kill())
	<-m.patroni.Done()
	m.patroni = nil
}

// Promoted returns when this primary began its timeline.
func (m *Member) Promoted(t testing.TB) time.Time {
	t.Helper()
	histories, err := filepath.Glob(filepath.Join(m.data(), "pg_wal", "*.history"))
	require.NoError(t, err)
	require.NotEmpty(t, histories)
	info, err := os.Stat(histories[len(histories)-1])
	require.NoError(t, err)
	return info.ModTime()
}
