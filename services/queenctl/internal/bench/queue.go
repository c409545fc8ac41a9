package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// cleanupTimeout limits the deletion of the queue or the group, which also follows an interruption.
const cleanupTimeout = time.Minute

// checkRole proves that the token can clean up, by deleting a queue that does not exist.
func (r *run) checkRole(ctx context.Context, c *client.Client) error {
	if !r.Delete && r.group == "" {
		return nil
	}
	_, err := c.DeleteQueue(ctx, r.name())
	if errors.Is(err, client.ErrForbidden) {
		return fmt.Errorf("the test could not delete its queue or its group, which needs the role admin for that queue: %w", err)
	}
	return err
}

// prepare creates the queue, or starts the run's group at the end of one that exists.
func (r *run) prepare(ctx context.Context, c *client.Client) error {
	if !r.Exists {
		_, err := c.ConfigureQueue(ctx, r.Queue, client.QueueOptions{})
		return err
	}
	if r.group == "" {
		return nil
	}
	_, err := c.Pop(ctx, client.PopOptions{Queue: r.Queue, Group: r.group, FromNew: true, AutoAck: true})
	return err
}

func (r *run) cleanUp(ctx context.Context, c *client.Client) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if r.Delete {
		if _, err := c.DeleteQueue(ctx, r.Queue); err != nil {
			return fmt.Errorf("queue %s is left behind: %w", r.Queue, err)
		}
	} else if r.group != "" {
		if _, err := c.DeleteGroup(ctx, r.group, client.DeleteGroupOptions{Queue: r.Queue}); err != nil {
			return fmt.Errorf("group %s is left behind: %w", r.group, err)
		}
	}
	return nil
}
