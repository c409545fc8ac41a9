// Package lifecycle starts the components of a process in order, stops them in reverse order under
// one deadline, and retries failing loops.
package lifecycle
