package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"time"

	"github.com/queenmq/queen/pkg/freeport"
)

// peakInterval is how often the memory of a short-lived process is sampled.
const peakInterval = 20 * time.Millisecond

// withMaintainer runs fn while a maintainer runs with its default settings plus env, and records
// the maintainer's peak memory.
func (b *bench) withMaintainer(ctx context.Context, s *stack, env []string, fn func() error) error {
	m, err := s.newMaintainer(env)
	if err != nil {
		return err
	}
	s.maintainer = m
	if err := m.start(ctx, s.testbed); err != nil {
		return err
	}
	if err := fn(); err != nil {
		return err
	}
	peak, err := peakMemory(m.proc.PID())
	if err != nil {
		return err
	}
	b.peaks = append(b.peaks, peak)
	if err := m.proc.Stop(); err != nil {
		return fmt.Errorf("stop the maintainer: %w", err)
	}
	return errors.Join(m.log.Close(), m.printWarnings())
}

// printWarnings prints the warnings and errors that a service logged. They may mean that the
// measurement includes retries.
func (v *service) printWarnings() error {
	lines, err := logLines[json.RawMessage](v, func(h logHead) bool { return h.Level == "WARN" || h.Level == "ERROR" })
	for _, line := range lines {
		progress("  the %s logged: %s", v.name, line)
	}
	return err
}

func (s *stack) newMaintainer(env []string) (*service, error) {
	port, err := freeport.Reserve()
	if err != nil {
		return nil, err
	}
	own := []string{
		"QUEEN_OPS_ADDR=127.0.0.1:" + strconv.Itoa(port), "LOG_LEVEL=debug", "QUEEN_LOG_JSON=true",
		"RETENTION_BATCH_SIZE=" + strconv.Itoa(s.testbed.scale.Step),
		"RETENTION_INTERVAL=" + strconv.FormatInt(s.testbed.scale.Sweep.Milliseconds(), 10),
	}
	return s.newService("maintainer", 0, port, append(own, env...))
}

// cycleReport is the part of the run-once output that the rows use.
type cycleReport struct {
	ElapsedMs float64 `json:"elapsedMs"`
}

// runCycle runs one retention cycle in a separate process.
func (b *bench) runCycle(ctx context.Context, s *stack) (cycleReport, error) {
	var got cycleReport
	if s.maintainer == nil {
		var err error
		if s.maintainer, err = s.newMaintainer(nil); err != nil {
			return got, err
		}
	}
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, s.testbed.binaries[s.maintainer.name], "run-once", "--json")
	cmd.Env, cmd.Stdout, cmd.Stderr = s.maintainer.env, &out, s.maintainer.log
	if err := cmd.Start(); err != nil {
		return got, err
	}
	peak := peakUntil(cmd.Process.Pid, func() error { return cmd.Wait() })
	if peak.err != nil {
		return got, fmt.Errorf("maintainer run-once: %w", peak.err)
	}
	b.peaks = append(b.peaks, peak.bytes)
	if err := json.Unmarshal(out.Bytes(), &got); err != nil {
		return got, fmt.Errorf("parse the output of run-once: %w: %.200s", err, out.Bytes())
	}
	return got, nil
}

type peak struct {
	bytes float64
	err   error
}

// peakUntil samples the peak memory of a process until it exits. The peak never decreases, so only
// growth after the last sample is missed.
func peakUntil(pid int, wait func() error) peak {
	done := make(chan error, 1)
	go func() { done <- wait() }()
	var p peak
	for {
		if bytes, err := peakMemory(pid); err == nil {
			p.bytes = bytes
		}
		select {
		case p.err = <-done:
			return p
		case <-time.After(peakInterval):
		}
	}
}

// logHead holds the fields by which log lines are selected.
type logHead struct {
	Level string `json:"level"`
	Msg   string `json:"msg"`
}

// withMessage selects the log lines with the given message.
func withMessage(msg string) func(logHead) bool { return func(h logHead) bool { return h.Msg == msg } }

// logLines returns the selected lines of a service's log.
func logLines[T any](v *service, wanted func(logHead) bool) ([]T, error) {
	f, err := os.Open(v.log.Name())
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return decodeLines[T](f, wanted)
}

func decodeLines[T any](from io.Reader, wanted func(logHead) bool) ([]T, error) {
	var found []T
	r := bufio.NewReader(from)
	for {
		line, err := r.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return found, nil // an unterminated line is still being written
		}
		if err != nil {
			return nil, err
		}
		var head logHead
		// Lines that are not JSON, such as a panic, are printed with the row's error.
		if json.Unmarshal(line, &head) != nil || !wanted(head) {
			continue
		}
		var one T
		if err := json.Unmarshal(line, &one); err != nil {
			return nil, fmt.Errorf("read a log line: %w: %.200s", err, line)
		}
		found = append(found, one)
	}
}

const memoryLimit = 40 // MB

// runMemory reports the peak memory of the maintainers in the preceding rows.
func runMemory(_ context.Context, b *bench, out *outcome) error {
	if len(b.peaks) == 0 {
		return errors.New("this row reports on the other retention rows: select at least one of them too")
	}
	most := 0.0
	for _, p := range b.peaks {
		most = max(most, p)
	}
	out.add("maintainer peak resident", "MB", []float64{most / 1e6}, under(memoryLimit))
	return nil
}
