package store

import (
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// GivenUp is a message that has reached maxDeliveries. Its partition delivers nothing to the group
// until its dead letter is stored with CauseGivenUp.
type GivenUp struct {
	Queue       string    `json:"queue"`
	Partition   string    `json:"partition"`
	PartitionID uuid.UUID `json:"partitionId"`
	Offset      int64     `json:"offset"`
	Error       string    `json:"error"` // the text for the dead letter
}

// popMeta describes the slices of a pop. Their blobs are returned separately, in the same order.
type popMeta struct {
	Partitions []struct {
		PopHistory
		Queue           string    `json:"queue"`
		Partition       string    `json:"partition"`
		PartitionID     uuid.UUID `json:"partitionId"`
		DeliveryAttempt int       `json:"deliveryAttempt"`
		RateLimited     bool      `json:"rateLimited"`
		Segments        []struct {
			Seq       int64  `json:"seq"`
			StartOff  int    `json:"startOff"`
			Take      int    `json:"take"`
			Count     int    `json:"msgCount"`
			CreatedAt string `json:"createdAt"`
		} `json:"segments"`
	} `json:"partitions"`
	GivenUp []GivenUp `json:"givenUp"`
	// Seeding is set while pages of the group's cursors remain to be created.
	Seeding bool `json:"seeding"`
	// See PopMiss for the rest.
	Contended    bool  `json:"contended"`
	Unregistered bool  `json:"unregistered"`
	DueUs        int64 `json:"dueUs"`
}

func (m *popMeta) miss() PopMiss {
	return PopMiss{Contended: m.Contended, Unregistered: m.Unregistered, Due: time.Duration(m.DueUs) * time.Microsecond}
}

func (m *popMeta) limit() (l PopLimit) {
	for i := range m.Partitions {
		l.Limited = l.Limited || m.Partitions[i].RateLimited
	}
	return l
}

func (m *popMeta) reportGivenUp(to *[]GivenUp) {
	if to != nil {
		*to = append(*to, m.GivenUp...)
	}
}

// popResult is the decoded result row of a pop.
type popResult struct {
	name  string // of the call, for errors
	meta  popMeta
	blobs [][]byte
}

// popped attaches each blob to its slice.
func (a popResult) popped() ([]Popped, error) {
	popped := make([]Popped, len(a.meta.Partitions))
	n := 0
	for i, p := range a.meta.Partitions {
		out := Popped{
			Partition: p.Partition, PartitionID: p.PartitionID, DeliveryAttempt: max(p.DeliveryAttempt, 1),
			Segments: make([]PoppedSegment, len(p.Segments)), Queue: p.Queue, History: p.PopHistory,
		}
		for k, s := range p.Segments {
			if n == len(a.blobs) {
				return nil, fmt.Errorf("%s: %w: %d blobs, more are described", a.name, sqlcall.ErrUnreadable, len(a.blobs))
			}
			out.Segments[k] = PoppedSegment{Base: s.Seq, Start: s.StartOff, Take: s.Take, Count: s.Count, CreatedAt: s.CreatedAt, Blob: a.blobs[n]}
			n++
		}
		popped[i] = out
	}
	if n != len(a.blobs) {
		return nil, fmt.Errorf("%s: %w: %d blobs, %d are described", a.name, sqlcall.ErrUnreadable, len(a.blobs), n)
	}
	return popped, nil
}
