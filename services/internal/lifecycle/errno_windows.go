package lifecycle

import "golang.org/x/sys/windows"

// The errors of bind that Listen explains. Winsock's codes differ from those in package syscall.
const (
	errPortInUse      = windows.WSAEADDRINUSE
	errPortForbidden  = windows.WSAEACCES
	errForeignAddress = windows.WSAEADDRNOTAVAIL
)
