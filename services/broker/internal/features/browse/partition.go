package browse

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/entry"
)

// partitionPage is a listing of one partition by offset.
type partitionPage struct {
	Queue       string        `json:"queue"`
	Partition   string        `json:"partition"`
	PartitionID uuid.UUID     `json:"partitionId"`
	FirstOffset *int64        `json:"firstOffset"`
	LastOffset  int64         `json:"lastOffset"`
	Messages    []message     `json:"messages"`
	NextStart   *int64        `json:"nextStart"`
	Search      *searchReport `json:"search,omitempty"`
}

// PartitionPage lists the retained messages of a partition with their contents, newest first. If c
// is not empty, it lists those that match. An unknown partition returns entry.ErrNoPartition.
func (s *Service) PartitionPage(ctx context.Context, r store.PartitionRange, c Criteria) ([]byte, error) {
	var p partitionPage
	sc, err := s.scan(ctx, func(ctx context.Context, behind *message, limit int) (_ []message, more bool, err error) {
		part := r
		part.Limit = limit
		if behind != nil {
			part.Start = behind.Offset - 1
		}
		if p, err = s.listPartition(ctx, part); err != nil || len(p.Messages) == 0 {
			return nil, false, err
		}
		return p.Messages, p.Messages[len(p.Messages)-1].Offset > *p.FirstOffset, nil
	}, c, r.Limit)
	if err != nil {
		return nil, err
	}
	p.Messages = sc.kept
	if !sc.report.Complete {
		next := sc.last.Offset - 1
		p.NextStart = &next
	}
	if !c.Empty() {
		p.Search = &sc.report
	}
	return s.render(ctx, &p, &p.Messages)
}

// MessageAt is like Message, for the message at the offset r.Start. It can also return entry.ErrNoPartition.
func (s *Service) MessageAt(ctx context.Context, r store.PartitionRange) ([]byte, error) {
	r.Limit = 0
	p, err := s.listPartition(ctx, r)
	if err != nil {
		return nil, err
	}
	m, err := s.at(ctx, p.PartitionID, r.Start)
	if err != nil {
		return nil, err
	}
	return s.detail(ctx, r.Tenant, p.PartitionID, &m)
}

func (s *Service) listPartition(ctx context.Context, r store.PartitionRange) (p partitionPage, err error) {
	doc, err := s.Store.ListPartitionMessages(ctx, r)
	switch {
	case err != nil:
		return p, err
	case doc == nil:
		return p, entry.ErrNoPartition
	}
	if err := json.Unmarshal(doc, &p); err != nil {
		return p, fmt.Errorf("read the listing: %w", err)
	}
	setOffsets(p.Messages)
	return p, nil
}
