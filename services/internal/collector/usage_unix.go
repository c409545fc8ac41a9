//go:build unix

package collector

import (
	"bytes"
	"os"
	"strconv"
	"syscall"
	"time"
)

// processorTime returns the CPU time used since the process started.
func processorTime() (user, system time.Duration) {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0, 0 // unreachable: every Unix supports RUSAGE_SELF
	}
	return time.Duration(u.Utime.Nano()), time.Duration(u.Stime.Nano())
}

// residentSet returns the resident bytes of the process, or false on a system without /proc.
func residentSet() (int64, bool) {
	statm, err := os.ReadFile("/proc/self/statm")
	fields := bytes.Fields(statm)
	if err != nil || len(fields) < 2 {
		return 0, false
	}
	pages, err := strconv.ParseInt(string(fields[1]), 10, 64)
	return pages * int64(os.Getpagesize()), err == nil
}
