package scenarios

import (
	"bufio"
	"crypto/rand"
	"encoding/json"
	"io"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
)

// worker is a running adapter.
type worker struct {
	run     *run
	command *exec.Cmd
	ready   chan struct{}
	// exited is closed when the process has ended. log is complete from then on.
	exited chan struct{}
	log    strings.Builder

	writing sync.Mutex // protects stdin
	stdin   io.Writer
	calls   sync.Map // from the id of a call or a push to its *call
}

// call is a call of an adapter's handler. Its fields are those of the first message.
type call struct {
	message
	batch []message
	// number counts the calls that began with this message, from 1.
	number    int
	id        string
	worker    *worker
	results   chan string
	cancelled chan string
}

// handler returns the step that ends a call. It runs in a goroutine of its own.
type handler func(*call) step

func complete(*call) step { return step{Op: opReturn} }

// start runs an adapter until the test ends. A consumer without a queue or a group gets those of the run.
func (r *run) start(handle handler, consumers ...consumer) *worker {
	consumers = append([]consumer{}, consumers...)
	for i := range consumers {
		consumers[i] = r.withNames(consumers[i])
	}
	_, header := r.Identity("/api/v1/push")
	given, err := json.Marshal(settings{r.urls, strings.TrimPrefix(header, "Bearer "), r.database, consumers, r.workerName, r.workerConcurrency})
	require.NoError(r.t, err)
	w := &worker{run: r, ready: make(chan struct{}), exited: make(chan struct{})}
	w.command = exec.CommandContext(r.t.Context(), r.command[0], slices.Concat(r.command[1:], []string{string(given)})...)
	w.command.Stderr = &w.log
	w.stdin, err = w.command.StdinPipe()
	require.NoError(r.t, err)
	stdout, err := w.command.StdoutPipe()
	require.NoError(r.t, err)
	require.NoError(r.t, w.command.Start())

	var reading sync.WaitGroup
	reading.Go(func() {
		w.read(stdout, handle, &reading)
		_ = w.command.Wait() // The scenarios check the status.
		close(w.exited)
	})
	r.t.Cleanup(func() {
		if reading.Wait(); r.t.Failed() {
			r.t.Logf("an adapter wrote:\n%s", w.log.String()[max(0, w.log.Len()-4000):])
		}
	})
	select {
	case <-w.ready:
	case <-w.exited:
	}
	return w
}

func (w *worker) read(stdout io.Reader, handle handler, handlers *sync.WaitGroup) {
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		var e event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			w.run.t.Errorf("the adapter wrote %q: %v", lines.Text(), err)
		}
		known, _ := w.calls.Load(e.ID)
		switch c, isOpen := known.(*call); {
		case e.Kind == "ready":
			close(w.ready)
		case e.Kind == "call":
			c = w.open(e.ID)
			c.message, c.batch, c.number = e.Messages[0], e.Messages, w.run.record(e.Messages)
			handlers.Go(func() {
				c.send(handle(c))
				w.calls.Delete(c.id)
			})
		case isOpen && e.Kind == "result":
			c.results <- e.Result
		case isOpen && e.Kind == "cancelled":
			c.cancelled <- e.Result
		}
	}
}

func (w *worker) open(id string) *call {
	c := &call{id: id, worker: w, results: make(chan string, 1), cancelled: make(chan string, 1)}
	w.calls.Store(id, c)
	return c
}

// push returns the statuses of the messages, or the error.
func (w *worker) push(queue string, items ...message) string {
	return w.do(step{Op: opPush, Queue: queue, Items: items})
}

// do returns the result of a step that needs no call.
func (w *worker) do(s step) string {
	c := w.open(rand.Text())
	defer w.calls.Delete(c.id)
	return c.do(s)
}

// begin has the adapter take such a step, and does not wait for its result.
func (w *worker) begin(s step) <-chan string {
	result := make(chan string, 1)
	go func() { result <- w.do(s) }()
	return result
}

func (w *worker) awaitHealth(want string) {
	w.run.t.Helper()
	w.run.await("the adapter is "+want, func() bool { return next(w.run, w.begin(step{Op: opHealth})) == want })
}

// frozen stops the process while a function runs.
func (w *worker) frozen(meanwhile func()) {
	if w.command.Process.Signal(syscall.SIGSTOP) == nil { // It may have ended.
		// Its threads go on until one of them has taken the signal.
		_, _ = syscall.Wait4(w.command.Process.Pid, nil, syscall.WUNTRACED, nil)
	}
	meanwhile()
	_ = w.command.Process.Signal(syscall.SIGCONT)
}

// signal asks the adapter to stop.
func (w *worker) signal() { require.NoError(w.run.t, w.command.Process.Signal(syscall.SIGTERM)) }

// stop requires a graceful stop to succeed.
func (w *worker) stop() {
	w.signal()
	require.Zero(w.run.t, w.exitStatus())
}

func (w *worker) exitStatus() int {
	next(w.run, w.exited)
	return w.command.ProcessState.ExitCode()
}

// crash kills the adapter.
func (w *worker) crash() {
	_ = w.command.Process.Kill() // It may have ended already.
	<-w.exited
}

func (c *call) send(s step) {
	s.ID = c.id
	c.worker.writing.Lock()
	defer c.worker.writing.Unlock()
	_ = json.NewEncoder(c.worker.stdin).Encode(s) // The adapter may have crashed.
}

// do has the adapter take a step, and returns its result.
func (c *call) do(s step) string {
	c.send(s)
	select {
	case result := <-c.results:
		return result
	case <-c.worker.exited:
		return "the adapter has exited"
	}
}

// until keeps the call running until the channel is closed. It returns the reason if the call is cancelled first.
func (c *call) until(release <-chan struct{}) string {
	select {
	case reason := <-c.cancelled:
		return reason
	case <-release:
	case <-c.worker.exited:
	}
	return ""
}

func (c *call) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-c.worker.exited:
	}
}
