package pgtest

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/internal/schema"
)

const (
	busyAttempts = 100
	busyPause    = 50 * time.Millisecond
	codeInUse    = "55006" // object_in_use

	fingerprintLen = 8
	folderPattern  = "queen-pgtest-"
)

// server holds the databases of one test binary.
type server struct {
	private *pglocal.Server // nil for an external server
	dir     string          // directory of the private server
	admin   *pgx.ConnConfig
	owner   *pgx.Conn // its application name marks the databases with prefix as in use

	template string
	prefix   string // name prefix of this binary's databases
	next     atomic.Int64
	clones   sync.Mutex // serialises CREATE DATABASE, which needs exclusive use of the template
}

// startServer uses the server at url, or a private one.
func startServer(ctx context.Context, url string) (*server, error) {
	sum, err := schema.Fingerprint()
	if err != nil {
		return nil, err
	}
	s := &server{}
	s.setNames(sum[:fingerprintLen])
	if url == "" {
		err = s.startPrivate(ctx, sum)
	} else {
		err = s.useExternal(ctx, url)
	}
	if err != nil {
		return nil, errors.Join(err, s.close(ctx))
	}
	return s, nil
}

func (s *server) setNames(sum string) {
	s.template = "queen_test_" + sum + "_template"
	// The pid alone could repeat after a reboot or in another container.
	nonce := make([]byte, 2)
	_, _ = rand.Read(nonce)
	s.prefix = fmt.Sprintf("queen_test_%s_%d_%s", sum, os.Getpid(), hex.EncodeToString(nonce))
}

func (s *server) startPrivate(ctx context.Context, sum string) error {
	pglocal.RemoveStale(ctx, folderPattern)
	seed, err := ensureSeed(ctx, sum, s.template)
	if err != nil {
		return fmt.Errorf("prepare a cluster: %w", err)
	}
	if s.dir, err = pglocal.MakeScratch(folderPattern); err != nil {
		return err
	}
	s.private, err = pglocal.Start(ctx, pglocal.Options{Dir: filepath.Join(s.dir, pglocal.ScratchData), Fast: true, Seed: seed})
	if err != nil {
		return err
	}
	s.admin, err = pgx.ParseConfig(s.private.URL("postgres"))
	if err != nil {
		return err
	}
	return s.ensureTemplate(ctx)
}

func (s *server) useExternal(ctx context.Context, url string) error {
	var err error
	if s.admin, err = pgx.ParseConfig(url); err != nil {
		return fmt.Errorf("%s: %w", urlVariable, err)
	}
	owner := s.admin.Copy()
	owner.RuntimeParams["application_name"] = s.prefix
	if s.owner, err = pgx.ConnectConfig(ctx, owner); err != nil {
		return fmt.Errorf("%s: %w", urlVariable, err)
	}
	if err := s.dropLeftovers(ctx); err != nil {
		return fmt.Errorf("drop the databases of earlier runs: %w", err)
	}
	return s.ensureTemplate(ctx)
}

func (s *server) close(ctx context.Context) error {
	var errs []error
	if s.owner != nil {
		errs = append(errs, s.owner.Close(ctx))
	}
	if s.private != nil {
		errs = append(errs, s.private.StopImmediate(ctx))
	}
	if s.dir != "" {
		errs = append(errs, pglocal.Remove(ctx, filepath.Join(s.dir, pglocal.ScratchData)), os.RemoveAll(s.dir))
	}
	return errors.Join(errs...)
}

// exec runs one statement on a new connection. It retries while the database is in use, because
// autovacuum can connect to any database at any time.
func (s *server) exec(ctx context.Context, sql string) error {
	conn, err := pgx.ConnectConfig(ctx, s.admin.Copy())
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()
	for range busyAttempts {
		_, err = conn.Exec(ctx, sql)
		var pg *pgconn.PgError
		if !errors.As(err, &pg) || pg.Code != codeInUse {
			return err
		}
		select {
		case <-ctx.Done():
			return errors.Join(err, ctx.Err())
		case <-time.After(busyPause):
		}
	}
	return err
}

func (s *server) create(ctx context.Context, name, how string) error {
	s.clones.Lock()
	defer s.clones.Unlock()
	return s.exec(ctx, "CREATE DATABASE "+name+" "+how+" STRATEGY file_copy")
}

func (s *server) drop(ctx context.Context, name string) error {
	return s.exec(ctx, "DROP DATABASE IF EXISTS "+name+" WITH (FORCE)")
}

// config returns the configuration for a database on the server.
func (s *server) config(database string) pgdb.Config {
	plainAllowed := s.admin.TLSConfig == nil
	for _, f := range s.admin.Fallbacks {
		plainAllowed = plainAllowed || f.TLSConfig == nil
	}
	return pgdb.Config{
		Host: s.admin.Host, Port: int(s.admin.Port), Database: database,
		User: s.admin.User, Password: config.Secret(s.admin.Password), UseSSL: !plainAllowed, NoSSL: plainAllowed,
		PoolSize: poolSize, StatementTimeout: statementTimeout,
		ApplicationName: "queen-test-" + strconv.Itoa(os.Getpid()), EmptiedSearchPath: true,
	}
}
