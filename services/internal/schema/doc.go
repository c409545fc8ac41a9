// Package schema applies the embedded SQL files to a database and checks whether a database is
// ready for this build.
//
// The table queen.schema_files (the record) has one row per applied file, with its SHA-256 and the
// generation of the binary. A binary older than the database applies nothing, and runs only if it
// meets the recorded minimum generation.
//
// Installing, upgrading and repairing are the same work: all files are applied, and each statement leaves
// alone what is in place. That happens if the record differs from the files, or if an object of
// objects.csv is missing or changed. Otherwise no DDL runs.
//
// Applying is safe under traffic (invariant online-schema-changes). All procedures are replaced in one
// transaction, and every other statement is its own. A long holder of a lock is awaited outside
// the lock's queue, and an advisory lock serialises appliers.
package schema
