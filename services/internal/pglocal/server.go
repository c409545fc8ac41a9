package pglocal

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

const (
	startTimeout = 60 * time.Second
	stopTimeout  = 30 * time.Second
	pollInterval = 20 * time.Millisecond
)

// Restart modes.
const (
	ModeFast      = "fast"      // sessions end, data is flushed
	ModeImmediate = "immediate" // no checkpoint: the next start recovers, as after a crash
)

// Options configures a server.
type Options struct {
	// Dir holds the data. It is created, and kept between runs.
	Dir string
	// Port to listen on, on 127.0.0.1 only; 0 chooses a free one.
	Port int
	// Logf receives progress messages. It may be nil.
	Logf func(format string, args ...any)
	// Fast turns off fsync, for tests only. Data then survives a crash of the server, but not of
	// the machine.
	Fast bool
	// Settings are further postgresql.conf settings.
	Settings map[string]string
	// Seed is the data directory of a cleanly stopped server. If set, it is copied instead of
	// running initdb.
	Seed string
	// Password is that of the superuser. Without one, every local user can log in as it, which suits only tests.
	Password string
}

// Server is a running private PostgreSQL. Its only user is "postgres".
// Its methods are not safe for concurrent use.
type Server struct {
	opts   Options
	bin    Binaries
	data   string
	who    account
	port   int
	unlock func()

	cmd  *exec.Cmd
	done chan struct{} // closed when cmd has ended
	err  error         // result of cmd.Wait
}

// Start starts the server, installing PostgreSQL and creating the cluster if needed. It first stops
// any server that a killed process left running on the same data. If that process is still alive,
// Start returns ErrInUse.
func Start(ctx context.Context, opts Options) (*Server, error) {
	if opts.Logf == nil {
		opts.Logf = func(string, ...any) {}
	}
	s := &Server{opts: opts}
	if err := s.prepare(); err != nil {
		return nil, err
	}
	if err := s.bringUp(ctx); err != nil {
		s.unlock()
		return nil, err
	}
	return s, nil
}

// prepare chooses the data directory and the account, and locks the directory.
func (s *Server) prepare() error {
	dir, err := filepath.Abs(s.opts.Dir)
	if err != nil {
		return fmt.Errorf("find %s: %w", s.opts.Dir, err)
	}
	if s.who, err = serverAccount(); err != nil {
		return err
	}
	if s.unlock, err = lockFolder(dir); err != nil {
		return err
	}
	if s.data, err = dataDir(dir, s.who); err != nil {
		s.unlock()
	}
	return err
}

func (s *Server) bringUp(ctx context.Context) error {
	major, err := clusterMajor(s.data)
	if err != nil {
		return err
	}
	if s.bin, err = provide(ctx, s.opts.Logf, major); err != nil {
		return err
	}
	if err := stopLeftover(ctx, s.data, s.opts.Logf); err != nil {
		return err
	}
	if err := s.initialise(ctx); err != nil {
		return err
	}
	return s.launch(ctx)
}

// Remove deletes the data of a stopped or abandoned server in dir.
func Remove(ctx context.Context, dir string) error {
	s := &Server{opts: Options{Dir: dir, Logf: func(string, ...any) {}}}
	if err := s.prepare(); err != nil {
		return err
	}
	defer s.unlock()
	if err := stopLeftover(ctx, s.data, s.opts.Logf); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(s.data), os.RemoveAll(s.data+".new"), os.RemoveAll(s.logPath()), os.RemoveAll(dir))
}

// URL returns the connection string for a database on the server.
func (s *Server) URL(database string) string {
	user := url.User(clusterUser)
	if s.opts.Password != "" {
		user = url.UserPassword(clusterUser, s.opts.Password)
	}
	return fmt.Sprintf("postgres://%s@%s:%d/%s?sslmode=disable", user, loopback, s.port, database)
}

// Host is the address the server listens on.
func (s *Server) Host() string { return loopback }

// Port is the TCP port it listens on.
func (s *Server) Port() int { return s.port }

// User is the superuser of the cluster.
func (s *Server) User() string { return clusterUser }

// PID is the postmaster's process id.
func (s *Server) PID() int { return s.cmd.Process.Pid }

// Version is the server's version, such as "15.18 (Debian 15.18-0+deb12u1)".
func (s *Server) Version() string { return s.bin.Version }

// Program returns the path of a PostgreSQL program, which may not be installed.
func (s *Server) Program(name string) string { return filepath.Join(s.bin.Dir, name) }

// DataDir returns the cluster's data directory.
func (s *Server) DataDir() string { return s.data }

// Stop performs a fast shutdown, which ends sessions and flushes data. If ctx ends first, it shuts
// down immediately and returns an error.
func (s *Server) Stop(ctx context.Context) error {
	defer s.unlock()
	return s.end(ctx, syscall.SIGINT)
}

// StopImmediate ends the server without a checkpoint, as a crash would.
func (s *Server) StopImmediate(ctx context.Context) error {
	defer s.unlock()
	return s.end(ctx, syscall.SIGQUIT)
}

// Kill sends SIGKILL to the postmaster. Its backends exit on their own.
func (s *Server) Kill() error {
	defer s.unlock()
	return s.end(context.Background(), syscall.SIGKILL)
}

// Restart stops the server in the given mode and starts it again on the same
// data and port. After Kill or Stop it only starts.
func (s *Server) Restart(ctx context.Context, mode string) error {
	sig, known := map[string]syscall.Signal{ModeFast: syscall.SIGINT, ModeImmediate: syscall.SIGQUIT}[mode]
	if !known {
		return fmt.Errorf("unknown mode %q: %s and %s are known", mode, ModeFast, ModeImmediate)
	}
	if err := s.end(ctx, sig); err != nil {
		return err
	}
	s.unlock()
	s.opts.Port = s.port
	if err := s.prepare(); err != nil {
		return err
	}
	if err := s.launch(ctx); err != nil {
		s.unlock()
		return err
	}
	return nil
}

// end signals the postmaster and waits for it to exit.
func (s *Server) end(ctx context.Context, sig syscall.Signal) error {
	select {
	case <-s.done:
		return nil
	default:
	}
	if err := s.cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("signal postgres: %w", err)
	}
	select {
	case <-s.done:
		return nil
	case <-ctx.Done():
		_ = s.cmd.Process.Signal(syscall.SIGQUIT)
		<-s.done
		return fmt.Errorf("stop postgres: %w", context.Cause(ctx))
	}
}
