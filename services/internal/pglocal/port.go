package pglocal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"github.com/queenmq/queen/services/internal/freeport"
)

// ErrPortTaken means that another process listens on the given port.
var ErrPortTaken = errors.New("port is taken")

const loopback = "127.0.0.1"

// checkPort returns an error if the port is taken, naming the process if possible.
func checkPort(port int) error {
	err := freeport.Try(port)
	if err == nil {
		return nil
	}
	if !errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("listen on port %d: %w", port, err)
	}
	by := ""
	if holder := portHolder(port); holder != "" {
		by = " by " + holder
	}
	return fmt.Errorf("%w: %d%s", ErrPortTaken, port, by)
}

// portHolder returns the process that listens on a local port, as "name (process N)". It returns ""
// if there is no /proc or the process belongs to another user.
func portHolder(port int) string {
	inodes := listenInodes(port)
	if len(inodes) == 0 {
		return ""
	}
	fds, err := filepath.Glob("/proc/[0-9]*/fd/*")
	if err != nil {
		return ""
	}
	for _, fd := range fds {
		target, err := os.Readlink(fd)
		if err != nil || !inodes[target] {
			continue
		}
		pid := strings.Split(fd, "/")[2]
		name, err := os.ReadFile(filepath.Join("/proc", pid, "comm"))
		if err != nil {
			continue
		}
		return fmt.Sprintf("%s (process %s)", strings.TrimSpace(string(name)), pid)
	}
	return ""
}

// listenInodes returns the sockets that listen on port, in the form of /proc link targets.
func listenInodes(port int) map[string]bool {
	// local address, remote address, state 0A (listening), five columns, inode
	row := regexp.MustCompile(fmt.Sprintf(`(?m)^ *\d+: [0-9A-F]+:%04X [0-9A-F]+:[0-9A-F]{4} 0A(?: +\S+){5} +(\d+)`, port))
	inodes := map[string]bool{}
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		text, err := os.ReadFile(table)
		if err != nil {
			continue
		}
		for _, m := range row.FindAllStringSubmatch(string(text), -1) {
			inodes["socket:["+m[1]+"]"] = true
		}
	}
	return inodes
}
