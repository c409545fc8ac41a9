// Package browse renders stored messages for the management routes. It combines a message's state
// in the database with the contents of its segment, and limits the bytes and segments that it
// reads.
package browse
