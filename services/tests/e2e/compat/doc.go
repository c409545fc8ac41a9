// Package compat compares the working tree with every release, which it builds from git history.
// A release's data must open, its services must run beside new ones, each version's SDK must work
// with the other's broker, and no released name may be missing. `make compat-test` runs it.
//
// Every list of released names comes from the released binaries or their source.
package compat
