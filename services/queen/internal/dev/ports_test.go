package dev

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/internal/pglocal"
)

func TestPostgreSQLKeepsItsPortUnlessThatIsTaken(t *testing.T) {
	t.Parallel()
	dir, err := pglocal.MakeScratch("queen-dev-test-")
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	file, last := filepath.Join(dir, portFile), freeport.For(t)
	require.NoError(t, os.WriteFile(file, fmt.Appendln(nil, last), 0o600))
	start := func() int {
		pg, err := startOnLastPort(t.Context(), pglocal.Options{Dir: filepath.Join(dir, postgresFolder), Logf: t.Logf}, file)
		require.NoError(t, err)
		require.NoError(t, pg.Stop(t.Context()))
		return pg.Port()
	}
	require.Equal(t, last, start())

	other, err := new(net.ListenConfig).Listen(t.Context(), "tcp", freeport.Address(last))
	require.NoError(t, err)
	defer other.Close()
	port := start()
	require.NotEqual(t, last, port)
	saved, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, fmt.Sprintln(port), string(saved))
}
