package browse

import (
	"context"

	"github.com/google/uuid"
)

// skippedGroups is how many of the groups that skipped a message are named.
const skippedGroups = 50

// render is encodePage after the messages have been marked with the groups that skipped them.
func (s *Service) render(ctx context.Context, page any, member *[]message) ([]byte, error) {
	if messages := *member; len(messages) > 0 {
		partitions, offsets := make([]uuid.UUID, len(messages)), make([]int64, len(messages))
		for i := range messages {
			partitions[i], offsets[i] = messages[i].PartitionID, messages[i].Offset
		}
		skipped, err := s.Store.MessagesSkipped(ctx, partitions, offsets, skippedGroups)
		if err != nil {
			return nil, err
		}
		for i := range messages {
			messages[i].Skipped = skipped[i]
		}
	}
	return encodePage(page, member)
}
