package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/queenmq/queen/pkg/freeport"
	"github.com/queenmq/queen/pkg/pglocal"
	"github.com/queenmq/queen/services/tests/internal/process"
)

const (
	bootTimeout = time.Minute
	// driverConns is the size of the driver's pool, enough for the most concurrent baseline.
	driverConns = 72
	maxConns    = 400
	// sharedPool is each broker's pool size when several share one PostgreSQL.
	sharedPool = 16
	logTail    = 2000
)

// testbed holds the resources that all rows share: a private PostgreSQL and the service binaries.
type testbed struct {
	dir      string
	data     string            // parent of PostgreSQL's data directory
	binaries map[string]string // path by service name
	pg       *pglocal.Server
	admin    *pgxpool.Pool
	scale    scale
	number   int    // number of databases created so far
	server   string // version and settings, for the report
}

// startTestbed builds the services and starts PostgreSQL with durable settings, unless o.fast is
// set.
func startTestbed(ctx context.Context, o options) (*testbed, error) {
	dir, err := os.MkdirTemp("", "queen-bench-")
	if err != nil {
		return nil, err
	}
	l := &testbed{dir: dir, data: dir, scale: o.scale, binaries: map[string]string{"broker": o.broker}}
	if o.fast {
		if l.data, err = pglocal.MakeScratch("queen-bench-data-"); err != nil {
			l.stop()
			return nil, err
		}
	}
	if err := l.start(ctx, o); err != nil {
		l.stop()
		return nil, err
	}
	return l, nil
}

func (l *testbed) start(ctx context.Context, o options) (err error) {
	if err := os.Chmod(l.dir, 0o755); err != nil {
		return err
	}
	root, err := repositoryRoot()
	if err != nil {
		return err
	}
	for _, name := range services(o.table) {
		if l.binaries[name] != "" {
			continue
		}
		l.binaries[name] = filepath.Join(l.dir, "queen-"+name)
		progress("building the %s", name)
		if err := process.Build(ctx, root, "./services/"+name, l.binaries[name]); err != nil {
			return err
		}
	}
	if o.before != "" {
		if err := l.buildBefore(ctx, root, o.before); err != nil {
			return err
		}
	}
	progress("starting PostgreSQL")
	l.pg, err = pglocal.Start(ctx, pglocal.Options{
		Dir: filepath.Join(l.data, pglocal.ScratchData), Fast: o.fast,
		Settings: map[string]string{"max_connections": strconv.Itoa(maxConns)},
	})
	if err != nil {
		return err
	}
	if l.admin, err = pgxpool.New(ctx, l.pg.URL("postgres")); err != nil {
		return err
	}
	const q = `SELECT format('PostgreSQL %s, fsync %s, synchronous_commit %s', current_setting('server_version_num')::int / 10000,
		current_setting('fsync'), current_setting('synchronous_commit'))`
	return l.admin.QueryRow(ctx, q).Scan(&l.server)
}

// repositoryRoot returns the nearest parent directory with a go.work file.
func repositoryRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.work")); err == nil {
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", errors.New("run inside the repository: no go.work found")
		}
		dir = parent
	}
}

func (l *testbed) stop() {
	if l.admin != nil {
		l.admin.Close()
	}
	if l.pg != nil {
		ctx, cancel := context.WithTimeout(context.Background(), process.StopGrace)
		defer cancel()
		_ = l.pg.Stop(ctx)
		_ = pglocal.Remove(ctx, filepath.Join(l.data, pglocal.ScratchData))
	}
	_ = errors.Join(os.RemoveAll(l.data), os.RemoveAll(l.dir))
}

// stack is a set of brokers on their own database, with sweepers or a maintainer if the row needs
// them.
type stack struct {
	testbed    *testbed
	name       string // database name
	db         *pgxpool.Pool
	brokers    []*service
	sweepers   []*service
	maintainer *service
}

// stackSpec lists the services that a stack starts.
type stackSpec struct {
	brokers  int
	sweepers int
	noMesh   bool     // do not connect the services through the mesh
	env      []string // additional variables of the brokers
	binary   string   // broker binary; empty: the default
}

// members returns the number of services that can join the mesh.
func (c stackSpec) members() int { return c.brokers + c.sweepers }

// service is one process of a stack.
type service struct {
	name   string
	addr   string // serves the health route and, for a broker, the API
	env    []string
	binary string // empty: the default for its name
	log    *os.File
	proc   *process.Process
}

// withBrokers is withStack for n brokers.
func (l *testbed) withBrokers(ctx context.Context, n int, fn func(s *stack) error) error {
	return l.withStack(ctx, brokerSpec(n), fn)
}

// brokerSpec describes n brokers. Several brokers get smaller pools, because they share one
// PostgreSQL.
func brokerSpec(n int) stackSpec {
	c := stackSpec{brokers: n}
	if n > 1 {
		c.env = []string{"DB_POOL_SIZE=" + strconv.Itoa(sharedPool)}
	}
	return c
}

// withStacks is withStack for several stacks that run at the same time.
func (l *testbed) withStacks(ctx context.Context, specs []stackSpec, fn func(stacks []*stack) error) error {
	var stacks []*stack
	var next func() error
	next = func() error {
		if len(stacks) == len(specs) {
			return fn(stacks)
		}
		return l.withStack(ctx, specs[len(stacks)], func(s *stack) error {
			stacks = append(stacks, s)
			return next()
		})
	}
	return next()
}

// withStack starts a stack on a new database, runs fn and removes the stack. A returned error
// includes the tails of the services' logs.
func (l *testbed) withStack(ctx context.Context, c stackSpec, fn func(s *stack) error) error {
	l.number++
	s := &stack{testbed: l, name: "bench_" + strconv.Itoa(l.number)}
	err := s.start(ctx, c)
	if err == nil {
		err = fn(s)
	}
	if err != nil {
		err = errors.Join(err, s.logs())
	} else {
		err = s.printWarnings()
	}
	s.stop()
	return err
}

func (s *stack) start(ctx context.Context, c stackSpec) error {
	if _, err := s.testbed.admin.Exec(ctx, "CREATE DATABASE "+pgx.Identifier{s.name}.Sanitize()); err != nil {
		return fmt.Errorf("create a database: %w", err)
	}
	var err error
	if s.db, err = pgxpool.New(ctx, s.testbed.pg.URL(s.name)+"&pool_max_conns="+strconv.Itoa(driverConns)); err != nil {
		return err
	}
	mesh := make([][]string, c.members())
	if c.members() > 1 && !c.noMesh {
		if mesh, err = meshSettings(c.members()); err != nil {
			return err
		}
	}
	for i := range c.brokers {
		b, err := s.newBroker(i, slices.Concat(c.env, mesh[i]))
		if err != nil {
			return err
		}
		b.binary = c.binary
		s.brokers = append(s.brokers, b)
	}
	for i := range c.sweepers {
		v, err := s.newSweeper(i, mesh[c.brokers+i])
		if err != nil {
			return err
		}
		s.sweepers = append(s.sweepers, v)
	}
	for _, v := range s.services() {
		if err := v.start(ctx, s.testbed); err != nil {
			return err
		}
	}
	return nil
}

// meshSettings returns the variables that connect n services over loopback.
func meshSettings(n int) ([][]string, error) {
	settings := make([][]string, n)
	ports := make([]int, n)
	peers := make([]string, n)
	for i := range n {
		var err error
		if ports[i], err = freeport.Reserve(); err != nil {
			return nil, err
		}
		peers[i] = "127.0.0.1:" + strconv.Itoa(ports[i])
	}
	for i := range n {
		settings[i] = []string{
			"QUEEN_MESH_PORT=" + strconv.Itoa(ports[i]), "QUEEN_MESH_PEERS=" + strings.Join(peers, ","),
			"QUEEN_SYNC_SECRET=the-secret-of-one-benchmark-run", "QUEEN_MESH_BIND_ADDR=127.0.0.1",
		}
	}
	return settings, nil
}

func (s *stack) newBroker(i int, more []string) (*service, error) {
	port, err := freeport.Reserve()
	if err != nil {
		return nil, err
	}
	ops := ""
	if i == 0 {
		ops = os.Getenv("QUEEN_OPS_ADDR")
	}
	env := []string{"PORT=" + strconv.Itoa(port), "QUEEN_BIND_ADDR=127.0.0.1", "QUEEN_OPS_ADDR=" + ops, "LOG_LEVEL=warn"}
	return s.newService("broker", i, port, append(env, more...))
}

// newService passes the driver's environment on, so that any variable can be set for a whole run.
func (s *stack) newService(name string, i, port int, more []string) (*service, error) {
	v := &service{name: name, addr: "127.0.0.1:" + strconv.Itoa(port)}
	var err error
	if v.log, err = os.Create(filepath.Join(s.testbed.dir, fmt.Sprintf("%s-%s-%d.log", s.name, name, i))); err != nil {
		return nil, err
	}
	pg := s.testbed.pg
	v.env = append(os.Environ(),
		"PG_HOST="+pg.Host(), "PG_PORT="+strconv.Itoa(pg.Port()), "PG_USER="+pg.User(),
		"PG_PASSWORD=", "PG_DATABASE="+s.name, "PG_USE_SSL=false")
	v.env = append(v.env, more...)
	return v, nil
}

func (v *service) start(ctx context.Context, l *testbed) (err error) {
	if v.proc, err = process.Start(v.name, cmp.Or(v.binary, l.binaries[v.name]), v.env, v.log); err != nil {
		return err
	}
	ready, cancel := context.WithTimeout(ctx, bootTimeout)
	defer cancel()
	return v.proc.WaitHealthy(ready, "http://"+v.addr+"/health")
}

// running reports whether the service was started and has not exited.
func (v *service) running() bool {
	if v.proc == nil {
		return false
	}
	select {
	case <-v.proc.Done():
		return false
	default:
		return true
	}
}

// restart stops a service gracefully and starts it again.
func (v *service) restart(ctx context.Context, l *testbed) error {
	if err := v.proc.Stop(); err != nil {
		return fmt.Errorf("stop the %s: %w", v.name, err)
	}
	return v.start(ctx, l)
}

// end stops the service, if it was started, and closes its log.
func (v *service) end() {
	if v.proc != nil {
		_ = v.proc.Stop()
	}
	_ = v.log.Close()
}

// addrs returns the brokers' addresses.
func (s *stack) addrs() []string {
	addrs := make([]string, len(s.brokers))
	for i, b := range s.brokers {
		addrs[i] = b.addr
	}
	return addrs
}

// services returns all services of the stack.
func (s *stack) services() []*service {
	all := slices.Concat(s.brokers, s.sweepers)
	if s.maintainer != nil {
		all = append(all, s.maintainer)
	}
	return all
}

// logs returns the tails of the services' logs as an error, or nil if they are empty.
func (s *stack) logs() error {
	var problems []error
	for _, v := range s.services() {
		text, _ := os.ReadFile(v.log.Name())
		if text = bytes.TrimSpace(text[max(0, len(text)-logTail):]); len(text) > 0 {
			problems = append(problems, fmt.Errorf("%s %s wrote: %s", v.name, v.addr, text))
		}
	}
	return errors.Join(problems...)
}

func (s *stack) stop() {
	for _, v := range s.services() {
		v.end()
	}
	if s.db == nil {
		return
	}
	s.db.Close()
	ctx, cancel := context.WithTimeout(context.Background(), process.StopGrace)
	defer cancel()
	// Dropping frees disk space for the next row. If it fails, the database is removed with the
	// server.
	_, _ = s.testbed.admin.Exec(ctx, "DROP DATABASE "+pgx.Identifier{s.name}.Sanitize()+" WITH (FORCE)")
}

// checkpoint flushes dirty pages, so that the next block does not have to.
func (s *stack) checkpoint(ctx context.Context) error {
	_, err := s.db.Exec(ctx, "CHECKPOINT")
	return err
}
