// Package pglocal runs a private PostgreSQL server on this machine. It finds or installs the
// binaries, creates a data directory, and switches to another user when started as root. Only tests
// and the local stack use it.
package pglocal
