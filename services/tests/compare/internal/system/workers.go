package system

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/queenmq/queen/services/tests/compare/internal/verify"
	"github.com/queenmq/queen/services/tests/compare/internal/workload"
	"github.com/queenmq/queen/services/tests/internal/process"
)

// The values of Load.Worker.
const (
	GoWorker          = "go"
	TypeScriptWorker  = "ts"
	PythonWorker      = "py"
	AsyncPythonWorker = "py-async"
)

// workersDir holds the programs, relative to the root of the repository.
const workersDir = "services/tests/compare/workers"

// Workers builds and starts programs that consume in a process of their own.
//
// A worker gets the arguments SOCKET URL QUEUE GROUP, and the variables UNORDERED and FAILING of its load. It connects to the Unix socket and writes a greeting as
// one line of JSON. It then writes a line with the member m of each payload, in the order of its handler's calls.
type Workers struct {
	// Each of these builds at its first call, so that a run needs only the tools of its rows.
	golang, node, python func() (path string, err error)
}

// Workers returns the workers of the repository in the current directory.
func (i Installer) Workers(ctx context.Context) Workers {
	return Workers{
		golang: sync.OnceValues(func() (string, error) {
			path := filepath.Join(i.Dir, "go-worker")
			return path, build(ctx, "env", "GOWORK=off", "go", "build", "-C", workersDir, "-o", path)
		}),
		node: sync.OnceValues(func() (string, error) {
			i.Logf("building the TypeScript workers")
			if err := build(ctx, "make", "libraries", workersDir+"/node_modules/.package-lock.json"); err != nil {
				return "", err
			}
			return i.node(ctx), build(ctx, "npm", "run", "--prefix", workersDir, "build")
		}),
		python: sync.OnceValues(func() (string, error) { return ".bin/venv/bin/python", build(ctx, "make", "libraries") }),
	}
}

func build(ctx context.Context, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, bytes.TrimSpace(out))
	}
	return nil
}

// command returns the program of a worker and its first arguments.
func (w Workers) command(worker string) ([]string, error) {
	program, args := w.golang, []string(nil)
	switch worker {
	case TypeScriptWorker:
		program, args = w.node, []string{workersDir + "/queen.js"}
	case PythonWorker:
		program, args = w.python, []string{workersDir + "/worker.py", "threads"}
	case AsyncPythonWorker:
		program, args = w.python, []string{workersDir + "/worker.py", "asyncio"}
	}
	path, err := program()
	return append([]string{path}, args...), err
}

// Beside returns a Queen whose messages go to a worker, if the load names one.
func (w Workers) Beside(queen System) System {
	return System{Ordered: queen.Ordered, start: func(ctx context.Context, in *Instance) (workload.Queue, error) {
		if in.load.Worker == "" {
			return queen.start(ctx, in)
		}
		command, err := w.command(in.load.Worker)
		if err != nil {
			return nil, err
		}
		queue, err := queen.start(ctx, in)
		if err != nil {
			return nil, err
		}
		q, ok := queue.(*queenClient)
		if !ok {
			return nil, fmt.Errorf("a worker cannot consume with the feature %s", in.load.Feature)
		}
		consumer, err := in.startWorker(ctx, command, q.urls[0])
		if err != nil {
			return nil, err
		}
		in.Version += " with " + consumer.greeting.Version
		return workerQueue{q, consumer}, nil
	}}
}

// workerQueue is a queue with the usual producers and a worker.
type workerQueue struct {
	workload.Queue
	worker *worker
}

func (q workerQueue) Consumer(context.Context, int) (workload.Consumer, error) { return q.worker, nil }

// worker passes on what a worker process has handled. It must be the load's only consumer.
type worker struct {
	deliveries[[]byte]
	greeting struct {
		Version string `json:"version"`
		Insert  string `json:"insert"` // pg-boss's statement
	}
}

// Ack has nothing to do, because the worker's library acknowledges.
func (w *worker) Ack(context.Context) error { return nil }

// startWorker returns once the worker has greeted.
func (in *Instance) startWorker(ctx context.Context, command []string, url string) (*worker, error) {
	socket := filepath.Join(in.dir, "worker.sock")
	listener, err := new(net.ListenConfig).Listen(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	log, err := in.createLog("worker")
	if err != nil {
		return nil, err
	}
	env := []string{"PATH=" + os.Getenv("PATH"), fmt.Sprint("UNORDERED=", in.load.Unordered), fmt.Sprint("FAILING=", in.load.Failing)}
	p, err := process.Start("worker", command[0], env, log, slices.Concat(command[1:], []string{socket, url, queueName, groupName})...)
	if err != nil {
		return nil, err
	}
	in.Servers.Worker = p.PID()
	ctx, cancel := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	in.onStop(func() {
		p.Kill() // its store is deleted next, so a graceful stop would be wasted
		cancel()
		tasks.Wait()
	})
	w, greeted := &worker{deliveries: payloadDeliveries(in.load)}, make(chan error, 1)
	tasks.Go(func() { w.read(ctx, listener, greeted) })
	select {
	case err = <-greeted:
	case <-p.Done():
		err = errors.Join(errors.New("the worker exited"), p.Err())
	case <-ctx.Done():
		err = ctx.Err()
	case <-time.After(startTimeout):
		err = errors.New("the worker did not greet")
	}
	return w, err
}

// read receives the greeting, and then the messages until the worker exits.
func (w *worker) read(ctx context.Context, listener net.Listener, greeted chan<- error) {
	conn, err := listener.Accept()
	if err != nil {
		greeted <- err
		return
	}
	defer conn.Close()
	lines := bufio.NewScanner(conn)
	lines.Buffer(make([]byte, bufio.MaxScanTokenSize), 0)
	lines.Scan()
	greeted <- json.Unmarshal(lines.Bytes(), &w.greeting)
	for lines.Scan() {
		select {
		case w.in <- verify.Wrap(lines.Bytes()):
		case <-ctx.Done():
			return
		}
	}
}
