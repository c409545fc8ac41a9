package browse

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/queenmq/queen/pkg/store"
)

// Search is like Page, but lists only the messages that match. It searches a limited
// amount, so a page can be empty and still have a next one. f.Offset must be zero.
func (s *Service) Search(ctx context.Context, f store.MessageFilter, c Criteria) ([]byte, error) {
	unlisted, err := s.Store.HasUnlistedMessages(ctx, f)
	if err != nil {
		return nil, err
	}
	var out page
	sc, err := s.scan(ctx, func(ctx context.Context, behind *message, limit int) ([]message, bool, error) {
		part := f
		part.Limit, part.Tokens = limit, true
		if behind != nil {
			part.After = behind.token
		}
		doc, err := s.Store.ListMessages(ctx, part)
		if err != nil {
			return nil, false, err
		}
		var p struct {
			page
			Tokens []string `json:"tokens"`
		}
		if err := json.Unmarshal(doc, &p); err != nil {
			return nil, false, fmt.Errorf("read the listing: %w", err)
		}
		if len(p.Tokens) < len(p.Messages) {
			return nil, false, fmt.Errorf("read the listing: %d page tokens for %d messages", len(p.Tokens), len(p.Messages))
		}
		setOffsets(p.Messages)
		for i := range p.Messages {
			p.Messages[i].token = p.Tokens[i]
		}
		if behind == nil {
			out.Mode = p.Mode
		}
		return p.Messages, p.Next != "", nil
	}, c, f.Limit)
	if err != nil {
		return nil, err
	}
	sc.report.Unlisted = unlisted
	out.Messages, out.Total, out.Search = sc.kept, len(sc.kept), &sc.report
	if !sc.report.Complete {
		out.Next = sc.last.token
	}
	return s.render(ctx, &out, &out.Messages)
}
