package pglocal

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// requirePassword makes a stopped server ask for Options.Password. It runs at every start, so that a cluster
// that was created without a password never listens without one.
func (s *Server) requirePassword(ctx context.Context) error {
	cmd := s.command(ctx, "postgres", "--single", "-D", s.data, "-c", "exit_on_error=on", "-c", "password_encryption=scram-sha-256", "postgres")
	// The password is no argument, because other users can read those.
	cmd.Stdin = strings.NewReader(fmt.Sprintf("ALTER ROLE %s PASSWORD '%s'\n", clusterUser, strings.ReplaceAll(s.opts.Password, "'", "''")))
	if out, err := cmd.CombinedOutput(); err != nil {
		if strings.Contains(string(out), backendsLeft) {
			err = errTransient
		}
		return fmt.Errorf("set the password of PostgreSQL: %w: %s", err, reason(out))
	}
	const rules = "host all all " + loopback + "/32 scram-sha-256\nhost replication all " + loopback + "/32 scram-sha-256\n"
	// The file exists, so it keeps its owner.
	if err := os.WriteFile(filepath.Join(s.data, "pg_hba.conf"), []byte(rules), 0o600); err != nil {
		return fmt.Errorf("require the password of PostgreSQL: %w", err)
	}
	return nil
}
