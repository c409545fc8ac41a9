// Package kv prunes expired keys and measures tenant usage (the rollup). Both tasks run in the
// background of the timer loop, one at a time, rollup first, each on its own schedule.
//
// Reads already hide expired keys, so the only symptom of a late prune is a growing table. Every
// prune therefore reports how many expired keys remain, even if it deleted none.
//
// Either task may be skipped under pressure. A task whose procedure is missing or not permitted
// (SQLSTATE class 42) is disabled until the process restarts.
package kv
