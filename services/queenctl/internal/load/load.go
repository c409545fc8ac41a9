// Package load pushes the records of an input to a queue, in order, and stops at the first one that
// it cannot store. A second run continues without duplicates.
//
// It sends one request at a time instead of using a client.Producer, which would go on after a
// rejected message: the corrected record would then be stored behind later ones.
package load

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/input"
)

const (
	// maxBatchBytes ends a batch early, so that large records do not multiply the memory in use.
	maxBatchBytes = 4 << 20
	// maxBatchWait is how long a batch waits for a slow input to fill it.
	maxBatchWait = 50 * time.Millisecond
)

// Options say where the records go.
type Options struct {
	Mapping
	// Batch is the largest number of messages in a request.
	Batch int
	// StartLine and Skip leave out the records before a line, and the first so many.
	StartLine, Skip int
	// RetryFor is how long a batch after the first is repeated while its error is temporary.
	RetryFor time.Duration
	// DryRun checks the records and sends nothing.
	DryRun bool
	// Runs gives a stopped run's ids to the next one. With nil, the ids are random.
	Runs *Runs
	// Progress is called with the size of each finished batch.
	Progress func(messages int)
	// Warnf reports a problem that does not stop the run. Notef shows the first message of a dry run.
	Warnf, Notef func(format string, args ...any)
}

// Counts are the results of a run. Queued includes Buffered, and in a dry run all valid records.
// Failed includes a bad record.
type Counts struct {
	Queued    int `json:"queued"`
	Duplicate int `json:"duplicate"`
	Failed    int `json:"failed"`
	Buffered  int `json:"buffered,omitempty"`
	Skipped   int `json:"skipped,omitempty"`
}

// StopError says at which record a run stopped. All records before it are stored or were skipped.
type StopError struct {
	// Line is the line of the fault. Number counts the records from 1.
	Line, Number int
	// StartLine is where the record starts, or 0 if a stored record starts on the same line.
	StartLine int
	// Sent counts the messages of this run before the record.
	Sent int
	// BadInput says that the record needs a correction.
	BadInput bool
	// Repeatable says that the next run of the same input will store nothing twice.
	Repeatable bool
	Err        error
}

func (e *StopError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

func (e *StopError) Unwrap() error { return e.Err }

// position is the place of a record in the input.
type position struct {
	line, number int
	entry        entry
}

type loader struct {
	Options
	client  *client.Client
	counts  Counts
	results <-chan readResult
	// target reads the queue when it is first called, which most runs never do.
	target func() target

	// read is the last record read, and done the last of the stored or skipped ones at the start.
	read, done position
	sent       int
	// The current batch.
	messages  []client.Outgoing
	positions []position
	size      int

	// first is the input's first record, by which a later run recognizes it.
	first []byte
	// run is empty until the first message, and stays so without Runs.
	run *run
	// skipStored says that the records in the run's journal are not sent again.
	skipStored bool
	// origins has the origin of each exported message by a hash of its partition and id. renamed counts
	// those that got another id.
	origins map[uint64]uint64
	renamed int
	warned  []string
}

// Push stores the records that next returns until io.EOF. If it stops early, a
// call of next may still be under way, because a read of a pipe cannot be canceled.
func Push(ctx context.Context, c *client.Client, next func() (input.Record, error), options Options) (Counts, *StopError) {
	l := &loader{Options: options, client: c, run: &run{}, origins: map[uint64]uint64{}}
	l.target = sync.OnceValue(func() target { return l.readTarget(ctx) })
	stop := l.pushAll(ctx, next)
	l.warnAboutCounts()
	if stop == nil {
		l.run.finish()
		return l.counts, nil
	}
	stop.Sent = l.sent
	stop.Repeatable = !l.run.begun() || l.run.suspend(l.done.number) && !l.run.incomplete
	return l.counts, stop
}

type readResult struct {
	record input.Record
	err    error
}

// readAhead reads in the background, so that a batch can be sent while the input is silent.
func readAhead(ctx context.Context, next func() (input.Record, error)) <-chan readResult {
	results := make(chan readResult)
	go func() {
		for {
			record, err := next()
			select {
			case results <- readResult{record, err}:
			case <-ctx.Done():
				return
			}
			if err != nil && !skippable(err) {
				return
			}
		}
	}()
	return results
}

func skippable(err error) bool {
	fault, ok := errors.AsType[*input.LineError](err)
	return ok && fault.Skippable
}

func (l *loader) pushAll(ctx context.Context, next func() (input.Record, error)) *StopError {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	l.results = readAhead(ctx, next)
	var due <-chan time.Time
	for {
		select {
		case result := <-l.results:
			if errors.Is(result.err, io.EOF) {
				return l.flush(ctx)
			}
			if fault := l.add(ctx, result); fault != nil {
				return l.stopAtFault(ctx, fault)
			}
			if due == nil {
				due = time.After(maxBatchWait)
			}
			if len(l.messages) < l.Batch && l.size < maxBatchBytes {
				continue
			}
		case <-due:
		case <-ctx.Done():
			return l.stopBeforeUnsent(ctx.Err())
		}
		if stop := l.flush(ctx); stop != nil {
			return stop
		}
		due = nil
	}
}

// add puts a record into the batch, unless it is skipped.
func (l *loader) add(ctx context.Context, result readResult) *input.LineError {
	fault, _ := errors.AsType[*input.LineError](result.err)
	if fault == nil && result.err != nil {
		fault = &input.LineError{Line: l.read.line + 1, Err: result.err}
	}
	l.read = position{line: result.record.Line, number: l.read.number + 1}
	if fault != nil {
		l.read.line = cmp.Or(fault.Start, fault.Line)
	} else if l.first == nil {
		l.first = result.record.Data
	}
	if (l.read.line < l.StartLine || l.read.number <= l.Skip) && (fault == nil || fault.Skippable) {
		l.counts.Skipped++
		l.done = l.read
		// Later messages must get the same ids as in a run from the start.
		if m, err := l.message(result.record.Data, l.read.number); err == nil {
			l.distinctID(m)
		}
		return nil
	}
	if fault != nil {
		return fault
	}
	m, err := l.message(result.record.Data, l.read.number)
	if err != nil {
		return &input.LineError{Line: l.read.line, Err: err}
	}
	l.warnAbout(m, result.record.Data)
	if !l.run.begun() && l.Runs != nil && !l.DryRun {
		l.beginRun(ctx, m)
	}
	l.enqueue(m, result.record.Data)
	return nil
}

// enqueue gives a message its transaction id and puts it into the batch, unless a stopped run has stored it.
func (l *loader) enqueue(m *message, record []byte) {
	if l.skipStored && l.run.earlier.has(m.entry) {
		if l.counts.Duplicate++; len(l.messages) == 0 {
			l.done, l.sent = l.read, l.sent+1
		}
		l.Progress(1)
		return
	}
	switch id := l.distinctID(m); {
	case id != m.TransactionID:
		m.TransactionID = id
		l.renamed++
	case id == "" && l.run.begun():
		m.TransactionID = l.run.transactionID(l.read.number, record)
	case id == "": // the SDK would generate another for each retry
		m.TransactionID = rand.Text()
	}
	l.read.entry = m.entry
	l.messages, l.positions = append(l.messages, m.Outgoing), append(l.positions, l.read)
	l.size += len(record)
}

// stopAtFault sends the records before a fault, so that the result does not depend on the batch size.
func (l *loader) stopAtFault(ctx context.Context, fault *input.LineError) *StopError {
	if ctx.Err() != nil {
		return l.stopBeforeUnsent(ctx.Err())
	}
	if stop := l.flush(ctx); stop != nil {
		return stop
	}
	l.counts.Failed++
	stop := l.stopAt(l.read, fault.Err)
	stop.BadInput = true
	stop.Line = fault.Line
	return stop
}

func (l *loader) stopBeforeUnsent(err error) *StopError {
	if len(l.positions) > 0 {
		return l.stopAt(l.positions[0], err)
	}
	return l.stopAt(position{line: l.done.line + 1, number: l.done.number + 1}, err)
}

func (l *loader) stopAt(at position, err error) *StopError {
	stop := &StopError{Line: at.line, Number: at.number, Err: err}
	if at.line > l.done.line {
		stop.StartLine = at.line
	}
	return stop
}
