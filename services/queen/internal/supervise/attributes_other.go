//go:build !linux

package supervise

import "syscall"

// childAttributes only sets the process group: this platform has no parent-death signal.
func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
