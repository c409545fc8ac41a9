//go:build unix

package lifecycle

import "syscall"

// The errors of bind that Listen explains.
const (
	errPortInUse      = syscall.EADDRINUSE
	errPortForbidden  = syscall.EACCES
	errForeignAddress = syscall.EADDRNOTAVAIL
)
