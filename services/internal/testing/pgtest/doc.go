// Package pgtest gives each test its own database. A test binary has one private server, or uses
// the one in QUEEN_TEST_PG_URL. The schema is applied once to a template database, which is cloned
// for each test.
//
// Tests get a database rather than a schema because our SQL names its schema literally and advisory
// locks are scoped to a database. Cloning uses STRATEGY file_copy, which is cheaper than going
// through the WAL, especially if the data is in memory (pglocal.ScratchRoot).
//
// A private server starts from a copy of a cached cluster that already contains the template. The
// cache is in the user's cache directory, keyed by server version and schema fingerprint.
package pgtest
