package manifest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/similar"
)

// Seek is the effect of a group's start-at or seek-to.
type Seek struct {
	To          string `json:"to"`
	Skipped     int64  `json:"skipped"`
	Redelivered int64  `json:"redelivered"`
	LeasesEnded int64  `json:"leasesEnded"`
	HaltsEnded  int64  `json:"haltsEnded"`
}

func (s *Step) scope() client.Scope { return client.Scope{Queue: s.Queue, Group: s.Name} }

// planGroup takes the documents of the file to tell which names are intended.
func (s *Step) planGroup(ctx context.Context, c *client.Client, documents []Document) error {
	if !declares(documents, KindQueue, s.Queue, "") {
		if _, err := c.Queue(ctx, s.Queue); errors.Is(err, client.ErrNotFound) {
			return fmt.Errorf("queue %q: %w; correct the name, or add a document for the queue", s.Queue, err)
		} else if err != nil {
			return err
		}
	}
	if s.document.Position.Text != "" {
		if err := s.planPosition(ctx, c, documents); err != nil {
			return err
		}
	} else if s.document.Limits == nil {
		s.Warnings = []string{"without start-at or limits there is nothing to do, because a group's first pop creates it"}
	}
	if s.document.Limits == nil {
		return nil
	}
	return s.planLimits(ctx, c)
}

func (s *Step) planPosition(ctx context.Context, c *client.Client, documents []Document) error {
	at := s.document.Position
	exists, others, err := s.readGroups(ctx, c)
	if err != nil || exists && at.OnlyNew {
		return err
	}
	preview, err := c.PreviewSeek(ctx, s.scope(), at.target())
	s.emptyQueue = errors.Is(err, client.ErrNotFound)
	switch {
	case s.emptyQueue && !at.OnlyNew:
		s.Warnings = []string{"seek-to has no effect, because the queue has no partitions yet; start-at would create the group"}
		return nil
	case err != nil && !s.emptyQueue:
		return err
	}
	s.Seek = &Seek{at.Text, preview.Skipped, preview.Redelivered, preview.LeasesEnded, preview.HaltsEnded}
	if exists {
		s.warnAboutMove(preview)
		return nil
	}
	s.Result = Created
	others = slices.DeleteFunc(others, func(name string) bool {
		return declares(documents, KindGroup, name, s.Queue) || declares(documents, KindWebhook, name, s.Queue)
	})
	if meant := similar.Typo(s.Name, others); meant != "" {
		s.Risk = fmt.Sprintf("create group %q in queue %q, which has the similar group %q", s.Name, s.Queue, meant)
	}
	return nil
}

// readGroups reports whether the group has a position in its queue, and returns the queue's other groups.
func (s *Step) readGroups(ctx context.Context, c *client.Client) (exists bool, others []string, _ error) {
	for group, err := range c.Groups(ctx, client.GroupFilter{Queue: s.Queue, Sort: "name"}) {
		switch {
		case err != nil && !errors.Is(err, client.ErrNotFound):
			return false, nil, err
		case group.Name == s.Name:
			exists = group.Partitions > 0 || !group.Paused && (group.Limits == client.Limits{} || !group.LastPollAt.IsZero()) // a pause or a limit alone also lists a group
		case err == nil:
			others = append(others, group.Name)
		}
	}
	return exists, others, nil
}

func (s *Step) warnAboutMove(preview client.SeekPreview) {
	if preview.Partitions+preview.LeasesEnded+preview.HaltsEnded == 0 {
		return
	}
	s.Result = Changed
	s.Warnings = append(s.Warnings, fmt.Sprintf("seek-to moves the existing group each time the file is applied, now with %s delivered again and %d skipped; "+
		"start-at applies only to a new group", output.Counted(preview.Redelivered, "message"), preview.Skipped))
	if preview.Skipped > 0 {
		s.Risk = fmt.Sprintf("skip %s of group %q in queue %q", output.Counted(preview.Skipped, "pending message"), s.Name, s.Queue)
	}
}

// applyGroup sets the limits first, so that they hold for what a seek delivers again.
func (s *Step) applyGroup(ctx context.Context, c *client.Client) error {
	if s.document.Limits != nil {
		if err := s.applyLimits(ctx, c); err != nil {
			return err
		}
	}
	if s.Seek == nil {
		return nil
	}
	if s.emptyQueue {
		return s.subscribe(ctx, c)
	}
	sought, err := c.Seek(ctx, s.scope(), s.document.Position.target())
	if sought.Warning != "" {
		s.Warnings = append(s.Warnings, sought.Warning)
	}
	return err
}

// subscribe creates the group in a queue without partitions. A seek cannot do that, but a first pop does.
func (s *Step) subscribe(ctx context.Context, c *client.Client) error {
	at := s.document.Position
	batch, err := c.Pop(ctx, client.PopOptions{Queue: s.Queue, Group: s.Name, Batch: 1, FromNew: at.End, From: at.Time})
	if err != nil {
		return err
	}
	if len(batch.Messages) > 0 { // pushed since the plan
		_, err := c.Ack(ctx, batch.Messages[0].Ack(client.AckRetry))
		return err
	}
	if _, err = c.Group(ctx, s.Queue, s.Name); errors.Is(err, client.ErrNotFound) {
		s.Result, s.Seek, err = Unchanged, nil, nil
		s.Warnings = append(s.Warnings, "start-at has no effect, because the default group cannot start in a queue without partitions, nor any group while pops are paused")
	}
	return err
}
