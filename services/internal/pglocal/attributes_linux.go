package pglocal

import "syscall"

// childAttributes makes the kernel send the server SIGINT, a fast shutdown, when this process
// exits. The server gets its own session because Linux divides processor time among sessions: in
// this one it would be slow to accept connections while the services are busy.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGINT}
}

// guard has nothing to do: the kernel sends the parent-death signal.
func guard(int) error { return nil }

// available returns the free bytes in the file system of dir, or 0 if unknown.
func available(dir string) uint64 {
	var st syscall.Statfs_t
	if syscall.Statfs(dir, &st) != nil {
		return 0
	}
	return st.Bavail * uint64(st.Bsize)
}
