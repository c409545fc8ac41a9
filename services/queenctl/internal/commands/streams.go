package commands

import (
	"context"
	"errors"
	"io"
	"runtime"
	"syscall"
)

// errOutputClosed means that the reader of standard output has gone, as head does after its lines.
var errOutputClosed = errors.New("standard output is closed")

// pipeWriter distinguishes a closed standard output from a broken connection to the broker, which
// has the same error number.
type pipeWriter struct{ io.Writer }

func (w pipeWriter) Write(p []byte) (int, error) {
	const windowsBrokenPipe, windowsNoData = syscall.Errno(109), syscall.Errno(232)
	n, err := w.Writer.Write(p)
	if errors.Is(err, syscall.EPIPE) ||
		runtime.GOOS == "windows" && (errors.Is(err, windowsBrokenPipe) || errors.Is(err, windowsNoData)) {
		return n, errOutputClosed
	}
	return n, err
}

// interruptibleReader stops waiting for input when its context ends. A read of standard input
// cannot be canceled, so the last one is left to end with the process.
type interruptibleReader struct {
	ctx    context.Context
	reader io.Reader
	buffer []byte // not the caller's, because an abandoned read may still write to it
}

func (r *interruptibleReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	if len(r.buffer) < len(p) {
		r.buffer = make([]byte, len(p))
	}
	var n int
	done := make(chan error, 1)
	go func() {
		var err error
		n, err = r.reader.Read(r.buffer[:len(p)])
		done <- err
	}()
	select {
	case err := <-done:
		return copy(p, r.buffer[:n]), err
	case <-r.ctx.Done():
		return 0, r.ctx.Err()
	}
}
