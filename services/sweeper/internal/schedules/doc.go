// Package schedules fires due schedules. It stages one message for each and advances it to its first
// instant after the database's time, in one commit. The messages then reach the log like those of
// queen.send.
package schedules
