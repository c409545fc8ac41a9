// Package compat compares the working tree with the last release, which it builds from
// git history. Data of the release must open, its services must run beside new ones, and
// nothing that programs were written against may be gone. `make compat-test` runs it.
//
// Every list of released names comes from the released binaries or their source.
package compat
