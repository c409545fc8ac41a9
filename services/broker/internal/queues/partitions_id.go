package queues

import (
	"errors"

	"github.com/google/uuid"
)

// ParsePartitionID parses a partition id sent by a client. The error text is PostgreSQL's, because it is
// part of the HTTP API.
func ParsePartitionID(text string) (uuid.UUID, error) {
	id, err := uuid.Parse(text)
	if err != nil || len(text) > len("{}")+36 { // Parse also takes the urn form
		return uuid.Nil, errors.New(`invalid input syntax for type uuid: "` + text + `"`)
	}
	return id, nil
}
