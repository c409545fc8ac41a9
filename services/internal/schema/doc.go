// Package schema applies the embedded SQL files to a database and checks whether a database is
// ready for this build.
//
// The table queen.schema_files (the record) has one row per applied file, with its SHA-256 and the
// generation of the binary. A binary that finds its own checksums runs no DDL. A binary older than
// the database applies nothing, and runs only if it meets the recorded minimum generation.
//
// The objects that the files create are also compared with the catalogue, and a file whose objects
// are missing or changed is applied again.
//
// Applying is safe under traffic (invariant online-schema-changes). Each statement or BEGIN block
// is its own transaction, a long holder of a lock is awaited outside the lock's queue, and an
// advisory lock serialises appliers. Because statements commit one by one, a new function must be
// defined before any existing function that calls it.
package schema
