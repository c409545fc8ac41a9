// Package errtext turns database errors into the texts that clients see, and recognises the errors
// that indicate an outage.
package dbcall
