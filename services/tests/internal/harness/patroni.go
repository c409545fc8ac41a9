package harness

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/tests/internal/process"
)

const (
	// patroniMembers leaves a new primary a standby, so that it commits while the old one is away.
	patroniMembers = 3
	// patroniTimeout bounds an election, or the return of a member.
	patroniTimeout = 3 * time.Minute
)

// Patroni is a cluster that Patroni runs in strict synchronous mode, with an etcd of its own.
type Patroni struct {
	// DB is as in Pair.
	DB      *Database
	Members []*Member
}

// StartPatroni runs a cluster with the schema on loopback until the test ends.
func StartPatroni(t testing.TB) *Patroni {
	t.Helper()
	for _, program := range []string{"patroni", "etcd"} {
		_, err := exec.LookPath(program)
		require.NoError(t, err, "make test-failover installs it")
	}
	seed, err := current.seed()
	require.NoError(t, err)
	binaries, err := pglocal.Provide(t.Context(), t.Logf)
	require.NoError(t, err)
	etcd := startEtcd(t)
	p := &Patroni{}
	var addresses []string
	for i := range patroniMembers {
		m := newMember(t, fmt.Sprint("pg", i), etcd, binaries.Dir)
		p.Members, addresses = append(p.Members, m), append(addresses, m.DB.address)
		if i == 0 { // Patroni adopts this data, and copies it to the others
			require.NoError(t, os.Mkdir(m.data(), 0o700))
			require.NoError(t, os.CopyFS(m.data(), os.DirFS(seed)))
		}
		m.useOwnerOf(t, seed)
		m.Start(t)
		p.AwaitPrimary(t, nil)
	}
	p.DB = replicatedDatabase(t, addresses...)
	p.AwaitHealthy(t)
	return p
}

// startEtcd returns the address for clients.
func startEtcd(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp(current.data, "etcd-") //nolint:usetesting // in memory, so that a slow disk causes no election
	require.NoError(t, err)
	address, peer := freeport.Address(freeport.For(t)), "http://"+freeport.Address(freeport.For(t))
	log := &outputLog{}
	log.watch(t, "etcd")
	// Debian's etcd 3.4 needs the variable on processors other than amd64.
	proc, err := process.Start("etcd", "etcd", []string{"ETCD_UNSUPPORTED_ARCH=" + runtime.GOARCH}, log,
		"--enable-v2", "--data-dir", filepath.Join(dir, "store"),
		"--listen-client-urls", "http://"+address, "--advertise-client-urls", "http://"+address,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	require.NoError(t, err)
	t.Cleanup(proc.Kill)
	ctx, cancel := context.WithTimeout(t.Context(), bootTimeout)
	defer cancel()
	require.NoError(t, proc.WaitHealthy(ctx, "http://"+address+"/health"))
	return address
}

// Others returns all members but one.
func (p *Patroni) Others(but *Member) []*Member {
	return slices.DeleteFunc(slices.Clone(p.Members), func(m *Member) bool { return m == but })
}

// AwaitPrimary waits until a member other than old leads and has left recovery. old may be nil.
func (p *Patroni) AwaitPrimary(t testing.TB, old *Member) (primary *Member) {
	t.Helper()
	Eventually(t, patroniTimeout, "Patroni has a primary", func() bool {
		primary = withRole(t, p.Others(old), "/primary")
		// Patroni reports the role as soon as it has asked for the promotion.
		var standby bool
		return primary != nil && primary.DB.Pool.QueryRow(t.Context(), `SELECT pg_is_in_recovery()`).Scan(&standby) == nil && !standby
	})
	return primary
}

// AwaitHealthy waits until all other members stream from the primary and Patroni may promote one.
func (p *Patroni) AwaitHealthy(t testing.TB) (primary *Member) {
	t.Helper()
	Eventually(t, patroniTimeout, "Patroni has a primary and all its standbys", func() bool {
		primary = withRole(t, p.Members, "/primary")
		synchronous := withRole(t, p.Members, "/synchronous")
		if primary == nil || synchronous == nil || withRole(t, p.Members, "/asynchronous") == nil {
			return false
		}
		var streaming int
		err := primary.DB.Pool.QueryRow(t.Context(), `SELECT count(*) FROM pg_stat_replication
			WHERE state = 'streaming' AND (sync_state = 'sync') = (application_name = $1)`, synchronous.Name).Scan(&streaming)
		return err == nil && streaming == len(p.Members)-1
	})
	return primary
}

// withRole returns the member that passes one of Patroni's health checks, or nil.
func withRole(t testing.TB, members []*Member, check string) *Member {
	for _, m := range members {
		if a, err := m.api.Call(t.Context(), http.MethodGet, check, nil); err == nil && a.Status == http.StatusOK {
			return m
		}
	}
	return nil
}

// SwitchOver asks Patroni to hand the role of this primary to its synchronous standby.
func (m *Member) SwitchOver(t testing.TB) {
	t.Helper()
	a := m.api.Post(t, "/switchover", fmt.Sprintf(`{"leader":%q}`, m.Name))
	// Patroni responds with 503 if the switchover takes longer than it waits.
	require.Contains(t, []int{http.StatusOK, http.StatusServiceUnavailable}, a.Status, a.String())
}
