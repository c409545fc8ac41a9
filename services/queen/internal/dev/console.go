package dev

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"regexp"
	"sync"
)

// console serializes output to the terminal: the stack's progress messages, and whole log lines of
// its processes, each prefixed with the process name.
type console struct {
	verbose bool // also shows the log lines of level info

	mu  sync.Mutex // protects out
	out io.Writer
}

// infoLine matches a log line of level info, as text or as JSON. It is the only level that is
// hidden, so output without a level, such as a panic, always reaches the terminal.
var infoLine = regexp.MustCompile(`^(time=\S+ level=INFO |\{"time":"[^"]+","level":"INFO",)`)

// step prints a progress message.
func (c *console) step(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Fprintf(c.out, "queen: "+format+"\n", args...)
}

func (c *console) print(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Fprint(c.out, text)
}

// processLog writes all of a process's output to a file. After follow is called, it also writes the
// lines that the console shows to the terminal.
type processLog struct {
	name    string
	console *console
	file    *os.File

	mu       sync.Mutex // protects partial and followed
	partial  []byte
	followed bool
}

func (c *console) newProcessLog(name, path string) (*processLog, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, fmt.Errorf("create log file: %w", err)
	}
	return &processLog{name: name, console: c, file: f}, nil
}

// Write implements io.Writer for exec.Cmd, which never calls it concurrently
// for one writer shared by stdout and stderr.
func (l *processLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, err := l.file.Write(p); err != nil {
		return 0, err
	}
	l.partial = append(l.partial, p...)
	for {
		i := bytes.IndexByte(l.partial, '\n')
		if i < 0 {
			return len(p), nil
		}
		if line := l.partial[:i+1]; l.followed && (l.console.verbose || !infoLine.Match(line)) {
			l.console.print(l.name + " | " + string(line))
		}
		l.partial = l.partial[i+1:]
	}
}

func (l *processLog) follow() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.followed = true
}

// tail returns the last lines of the log file, for an error message.
func (l *processLog) tail(maxBytes int64) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	size, err := l.file.Seek(0, io.SeekEnd)
	if err != nil {
		return ""
	}
	buf := make([]byte, min(size, maxBytes))
	n, err := l.file.ReadAt(buf, size-int64(len(buf)))
	if err != nil && n == 0 {
		return ""
	}
	return string(buf[:n])
}

func (l *processLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.file.Close()
}
