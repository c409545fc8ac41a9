// Package findings decides what is wrong with an installation, and says what to do about it. The
// dashboard's overview and queenctl doctor both show its report. It only reads.
//
// A check reads statistics, and then compares them with the caller's limits. Only the statistics are
// cached, so callers with different roles and limits share the reads of their tenant. The number of
// database calls does not depend on the number of queues.
//
// Without the database, the checks still report what the broker knows by itself.
package findings
