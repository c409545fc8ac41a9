// Package sql embeds the database half of Queen: the tables, migrations and
// procedures, exactly as they are applied to PostgreSQL.
//
// The package imports nothing but the standard library, so that any tool can
// read the files without pulling in a driver.
package sql

import "embed"

// Files holds the SQL files. README.md gives the order of application.
//
//go:embed *.sql migrations tables procedures
var Files embed.FS
