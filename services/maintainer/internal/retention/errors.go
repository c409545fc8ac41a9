package retention

import "errors"

// ErrNotLeader reports that the cycle was skipped because another replica holds the lock.
var ErrNotLeader = errors.New("another replica holds the retention lock (737001)")

// diskFull reports whether a statement failed for lack of space.
func diskFull(err error) bool {
	var db interface{ SQLState() string }
	return errors.As(err, &db) && db.SQLState() == "53100"
}

// unlessDiskFull drops the error of a write that deletes nothing, and that can wait until there is space.
func unlessDiskFull(err error) error {
	if diskFull(err) {
		return nil
	}
	return err
}
