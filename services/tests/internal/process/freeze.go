package process

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
)

// Frozen holds the ids of suspended processes, each parent before its children.
type Frozen []int

// Freeze suspends a process and its children. A signal to the process group would not do for
// PostgreSQL, where each backend has a group of its own. After an error the result holds the
// processes that are already suspended.
func Freeze(ctx context.Context, pid int) (Frozen, error) {
	// The parent is first, so that it starts no more children.
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		return nil, fmt.Errorf("suspend process %d: %w", pid, err)
	}
	f := Frozen{pid}
	cmd := exec.CommandContext(ctx, "pgrep", "-P", strconv.Itoa(pid))
	out, err := cmd.Output()
	if err != nil && cmd.ProcessState.ExitCode() != 1 { // 1 means that there are none
		return f, fmt.Errorf("list the children of process %d: %w", pid, err)
	}
	for text := range strings.FieldsSeq(string(out)) {
		child, err := strconv.Atoi(text)
		if err != nil {
			return f, fmt.Errorf("list the children of process %d: %w", pid, err)
		}
		f = append(f, child)
	}
	return f, f.signal(syscall.SIGSTOP)
}

// Thaw continues the processes and empties f.
func (f *Frozen) Thaw() error {
	defer func() { *f = nil }()
	return f.signal(syscall.SIGCONT)
}

// Kill kills the processes and empties f. None of them gets to react to the end of another.
func (f *Frozen) Kill() error {
	defer func() { *f = nil }()
	return f.signal(syscall.SIGKILL)
}

func (f *Frozen) signal(sig syscall.Signal) error {
	var errs []error
	for _, pid := range *f {
		if err := syscall.Kill(pid, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
			errs = append(errs, fmt.Errorf("signal process %d: %w", pid, err))
		}
	}
	return errors.Join(errs...)
}
