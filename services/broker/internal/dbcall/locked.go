package dbcall

import (
	"context"
	"errors"
	"time"

	"github.com/queenmq/queen/pkg/store"
)

// The waits for a cursor (invariant application-delays-one-cursor).
const (
	// CursorWait is the wait of a first attempt. It exceeds the time for which brokers lock a cursor.
	CursorWait = 100 * time.Millisecond
	// cursorRetryWait is the wait of later attempts. It is short because the holder is probably an
	// application, and a waiting call occupies a slot and a connection.
	cursorRetryWait = 10 * time.Millisecond
)

// WhileLocked calls op with a limit on its waits for cursors, and repeats it until the deadline while
// it fails with store.ErrLocked. op must acquire its admission slot itself, so that the pauses hold none.
func WhileLocked(ctx context.Context, deadline time.Time, op func(context.Context) error) error {
	wait := CursorWait
	for attempt := 0; ; attempt++ {
		err := op(store.WithCursorWait(ctx, wait))
		if !errors.Is(err, store.ErrLocked) || !Pause(ctx, attempt, deadline) {
			return err
		}
		wait = cursorRetryWait
	}
}
