package dbcall

import (
	"context"
	"errors"
	"time"
)

// diskFullMemory is how long a push that found the disk full counts, unless a later one succeeds.
const diskFullMemory = 30 * time.Second

// DiskFull reports whether a call failed because the database has no space.
func DiskFull(err error) bool {
	var db interface{ SQLState() string }
	return errors.As(err, &db) && db.SQLState() == "53100"
}

// Pushed records the result of a push. It does nothing on a nil Recorder.
func (r *Recorder) Pushed(ctx context.Context, err error) {
	switch {
	case r == nil:
	case err == nil:
		r.diskFullAt.Store(nil)
	case DiskFull(err):
		r.diskFullAt.Store(new(time.Now()))
		r.diskFull.Add(ctx, 1)
	}
}

// PushFoundDiskFull reports whether a recent push failed for lack of space, and none has succeeded since.
func (r *Recorder) PushFoundDiskFull() bool {
	at := r.diskFullAt.Load()
	return at != nil && time.Since(*at) < diskFullMemory
}
