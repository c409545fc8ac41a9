package system

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/compare/internal/workload"
	"github.com/queenmq/queen/services/tests/internal/process"
)

const (
	broker     = "broker"
	maintainer = "maintainer"
	sweeper    = "sweeper"
)

var services = []string{broker, maintainer, sweeper}

// BuildQueen compiles the services of the repository in root into dir.
func BuildQueen(ctx context.Context, root, dir string) error {
	for _, name := range services {
		if err := process.Build(ctx, root, "./services/"+name, filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// BuildCommit compiles the services of a commit of the current repository into dir.
func BuildCommit(ctx context.Context, commit, dir string) error {
	tree, err := os.MkdirTemp("", "queen-compare-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tree)
	archive := filepath.Join(tree, "source.tar")
	for _, cmd := range []*exec.Cmd{
		exec.CommandContext(ctx, "git", "archive", "-o", archive, "--end-of-options", commit),
		exec.CommandContext(ctx, "tar", "-xf", archive, "-C", tree),
	} {
		if text, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("export commit %s: %w: %s", commit, err, text)
		}
	}
	return BuildQueen(ctx, tree, dir)
}

// queenStack starts the brokers, a maintainer and a sweeper.
type queenStack struct {
	binaries map[string]string // path by service
	env      []string
	logf     func(format string, args ...any)
}

// Queen returns the Queen whose binaries are in dir, named like broker or like queen-broker. The
// services get the variables in env, and none from the driver's environment. otherBroker is empty
// or the path of a binary that replaces the broker.
func Queen(dir, otherBroker string, env []string, logf func(format string, args ...any)) (System, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return System{}, err
	}
	s := queenStack{binaries: map[string]string{}, env: env, logf: logf}
	for _, name := range services {
		path, err := exec.LookPath(filepath.Join(dir, "queen-"+name))
		if err != nil {
			path, err = exec.LookPath(filepath.Join(dir, name))
		}
		if err != nil {
			return System{}, fmt.Errorf("%s has no program named %s or queen-%[2]s", dir, name)
		}
		s.binaries[name] = path
	}
	if otherBroker != "" {
		if otherBroker, err = exec.LookPath(otherBroker); err == nil {
			s.binaries[broker], err = filepath.Abs(otherBroker)
		}
	}
	return System{Ordered: true, start: s.start}, err
}

func (s queenStack) start(ctx context.Context, in *Instance) (workload.Queue, error) {
	pg, err := in.startPostgres(ctx)
	if err != nil {
		return nil, err
	}
	common := []string{
		"PG_HOST=" + pg.Host(), "PG_PORT=" + strconv.Itoa(pg.Port()), "PG_USER=" + pg.User(),
		"PG_PASSWORD=", "PG_DATABASE=" + database, "PG_USE_SSL=false",
	}
	f := features[in.load.Feature]
	s.env = slices.Concat(f.env, s.env)
	if f.spool {
		common = append(common, "FILE_BUFFER_DIR="+filepath.Join(in.dir, "spool"))
	}
	mesh, err := meshSettings(in.load.Brokers, f)
	if err != nil {
		return nil, err
	}
	ports, err := reservePorts(1 + in.load.Brokers)
	if err != nil {
		return nil, err
	}
	sqsPort, ports := ports[0], ports[1:]
	var urls, operations []string
	for i, port := range ports {
		listen := []string{"QUEEN_BIND_ADDR=127.0.0.1", "PORT=" + strconv.Itoa(port)}
		if f.sqs && i == 0 {
			listen = append(listen, "QUEEN_SQS_PORT="+strconv.Itoa(sqsPort))
		}
		ops, err := s.startService(ctx, in, broker, slices.Concat(common, listen, mesh[i]))
		if err != nil {
			return nil, err
		}
		urls, operations = append(urls, "http://"+freeport.Address(port)), append(operations, ops)
	}
	if !f.noSweeper {
		if _, err := s.startService(ctx, in, sweeper, slices.Concat(common, mesh[in.load.Brokers])); err != nil {
			return nil, err
		}
	}
	if !f.noMaintainer {
		if _, err := s.startService(ctx, in, maintainer, common); err != nil {
			return nil, err
		}
	}
	if in.load.Brokers > 1 && !f.noMesh && !s.turnedOff("QUEEN_SYNC_ENABLED") {
		if err := s.awaitMesh(ctx, in, operations); err != nil {
			return nil, err
		}
	}
	s.logf("  database %s, metrics %s/metrics", pg.URL(database), operations[0])
	q := newQueenClient(in, urls)
	q.sqsURL = "http://" + freeport.Address(sqsPort)
	if in.load.Feature == Auth {
		if err := s.authenticate(ctx, q); err != nil {
			return nil, err
		}
	}
	if err := q.prepare(ctx, f.options); err != nil || f.start == nil {
		return q, err
	}
	return f.start(ctx, q)
}

// startService waits until the service is healthy, and returns the URL of its operations listener.
func (s queenStack) startService(ctx context.Context, in *Instance, name string, own []string) (string, error) {
	port, err := freeport.Reserve()
	if err != nil {
		return "", err
	}
	own = append(own, "QUEEN_OPS_ADDR="+freeport.Address(port))
	for _, setting := range own {
		variable, _, _ := strings.Cut(setting, "=")
		if slices.ContainsFunc(s.env, func(given string) bool { return strings.HasPrefix(given, variable+"=") }) {
			return "", fmt.Errorf("%s cannot be given, because the driver sets it", variable)
		}
	}
	p, err := in.startServer(ctx, s.binaries[name], port, slices.Concat(s.env, own))
	if err != nil {
		return "", err
	}
	if name == broker {
		in.Servers.Brokers = append(in.Servers.Brokers, p.PID())
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	url := "http://" + freeport.Address(port)
	return url, p.WaitHealthy(ctx, url+"/ready")
}

// meshSettings returns the variables of each broker and then of the sweeper. A single broker runs
// without a mesh, which is the default, unless the feature needs one.
func meshSettings(brokers int, f feature) ([][]string, error) {
	settings := make([][]string, brokers+1)
	if brokers == 1 && !f.mesh || f.noMesh {
		return settings, nil
	}
	ports, err := reservePorts(len(settings))
	if err != nil {
		return nil, err
	}
	peers := make([]string, len(ports))
	for i, port := range ports {
		peers[i] = freeport.Address(port)
	}
	for i, port := range ports {
		settings[i] = []string{
			"QUEEN_MESH_BIND_ADDR=127.0.0.1", "QUEEN_MESH_PORT=" + strconv.Itoa(port),
			"QUEEN_MESH_PEERS=" + strings.Join(peers, ","), "QUEEN_SYNC_SECRET=the-secret-of-one-comparison",
		}
	}
	return settings, nil
}
