package split

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/queenmq/queen/services/internal/store"
)

const (
	// writersWait is the wait of one call for open transactions.
	writersWait = time.Second
	// otherStandbysWait is how long the tenants stay paused for the old cell's asynchronous standbys.
	otherStandbysWait = 2 * time.Second
)

var errPromotedEarly = errors.New("--to was promoted before it had replayed the suspension, so it may lack confirmed writes; " +
	"destroy it and make a new standby")

// completeSuspension waits until all confirmed writes of the tenants are in the old cell's database.
func (r *run) completeSuspension(ctx context.Context) error {
	err := r.await(ctx, r.timeout, func(ctx context.Context) error { return store.New(r.from.DB).AwaitWriters(ctx, r.tenants, writersWait) })
	if err == nil {
		err = r.awaitSpools(ctx)
	}
	if err == nil {
		r.progress("the tenants are suspended, and no spool holds their messages")
	}
	return err
}

// awaitReplay waits until the standby has the completed suspension, and so every write before it.
func (r *run) awaitReplay(ctx context.Context) error {
	return r.await(ctx, r.timeout, func(ctx context.Context) error {
		switch err := r.to.read(ctx); {
		case err != nil:
			return err
		case r.to.cell.Split.ID == r.split.ID && r.to.cell.Split.Phase != SplitSuspending:
			r.progress("the standby has replayed the suspension")
			return nil
		case !r.to.state.Standby:
			return finalError{errPromotedEarly}
		}
		return fmt.Errorf("%s has not replayed the suspension", r.to)
	})
}

// promote waits until the standby is a primary, and learns the installation id that it has chosen.
func (r *run) promote(ctx context.Context) error {
	if r.waitForPromotion && r.to.state.Standby {
		r.progress("promote the standby now; waiting up to %s for that", r.promotionTimeout)
	}
	return r.await(ctx, r.promotionTimeout, func(ctx context.Context) error {
		old, err := r.from.Cell(ctx)
		if err := r.follow(old.Split, err); err != nil {
			return err
		}
		if r.split.Phase != SplitPromoting {
			return nil
		}
		if err := r.to.readState(ctx); err != nil {
			return err
		}
		if !r.to.state.Standby {
			return r.recordPromotion(ctx)
		}
		if !r.waitForPromotion {
			if err := r.to.Promote(ctx); err != nil {
				return r.to.named(err)
			}
		}
		return fmt.Errorf("%s has not been promoted", r.to)
	})
}

func (r *run) recordPromotion(ctx context.Context) error {
	copied, err := r.to.RecordPromotion(ctx, r.split.ID)
	if err != nil {
		return r.to.named(err)
	}
	if copied.ID != r.split.ID || copied.Phase != SplitPromoted && copied.Phase != SplitActive {
		return finalError{r.otherServerError()}
	}
	r.split.Copy = copied.Copy
	r.progress("the standby is promoted")
	return nil
}

// activate makes the copy the new cell.
func (r *run) activate(ctx context.Context) error {
	// The phase may have been read before the synchronous standbys had it.
	err := r.await(ctx, r.timeout, func(ctx context.Context) error { return r.follow(r.from.ConfirmSplit(ctx)) })
	if err != nil || r.split.Phase != SplitCommitted {
		return err
	}
	r.progress("the old cell has given up the tenants, so the split can no longer be abandoned")
	r.awaitOtherStandbys(ctx)
	return r.await(ctx, r.timeout, func(ctx context.Context) error {
		active, err := r.to.ActivateCopy(ctx, r.split)
		if err != nil {
			return r.to.named(err)
		}
		if !active {
			return finalError{r.otherServerError()}
		}
		r.progress("the new cell is active, as installation %s", r.split.Copy)
		return nil
	})
}

// awaitOtherStandbys keeps an asynchronous failover of the old cell from taking the suspension back.
// It only warns, because a standby that is far behind must not keep the tenants paused.
func (r *run) awaitOtherStandbys(ctx context.Context) {
	var position int64
	err := r.await(ctx, otherStandbysWait, func(ctx context.Context) error {
		if err := r.from.readState(ctx); err != nil {
			return err
		}
		if position == 0 {
			position = r.from.state.Position
		}
		for _, standby := range r.from.state.Standbys {
			if standby.Flushed < position {
				return fmt.Errorf("standby %q of the old cell has not received the split", standby.Name)
			}
		}
		return nil
	})
	if err != nil {
		r.progress("warning: %v; a failover to a standby without the split would resume the tenants in the old cell", err)
	}
}
