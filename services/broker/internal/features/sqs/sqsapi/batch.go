package sqsapi

import (
	"encoding/xml"
	"regexp"
	"slices"

	"github.com/queenmq/queen/services/broker/internal/features/sqs"
)

const maxEntryIDLength = 80

var entryID = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

// onBatch checks the number of entries and their ids.
func onBatch(next handler) handler {
	return func(x *exchange) (any, error) {
		entries := x.in.Entries
		switch {
		case len(entries) == 0:
			return nil, emptyBatch.Errorf("The request must contain at least one %sRequestEntry.", x.name)
		case len(entries) > sqs.MaxBatch:
			return nil, tooManyEntries.Errorf("The request has %d entries, and at most %d are allowed.", len(entries), sqs.MaxBatch)
		}
		for i, e := range entries {
			switch {
			case len(e.ID) > maxEntryIDLength || !entryID.MatchString(e.ID):
				return nil, invalidEntryID.Errorf("The Id %.100q of entry %d is invalid: 1 to %d letters, digits, hyphens and underscores are allowed.",
					e.ID, i+1, maxEntryIDLength)
			case slices.ContainsFunc(entries[:i], func(earlier message) bool { return earlier.ID == e.ID }):
				return nil, entryIDsNotDistinct.Errorf("Id %s repeated: each entry needs its own.", e.ID)
			}
		}
		return next(x)
	}
}

type batchResult struct {
	Successful []messageResult `json:",omitempty"`
	Failed     []failedEntry   `json:",omitempty"`
	of         *exchange
}

type failedEntry struct {
	ID          string `json:"Id" xml:"Id"`
	SenderFault bool
	Code        string
	Message     string
}

func (b *batchResult) add(result messageResult, err error) {
	if err == nil {
		b.Successful = append(b.Successful, result)
		return
	}
	f := b.of.failureOf(err)
	b.Failed = append(b.Failed, failedEntry{ID: result.ID, SenderFault: f.senderFault(), Code: f.queryCode, Message: f.message})
}

// MarshalXML implements xml.Marshaler.
func (b *batchResult) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	return elements{{b.of.name + "ResultEntry", b.Successful}, {"BatchResultErrorEntry", b.Failed}}.MarshalXML(e, start)
}

// batchOf returns the result of a call whose entries have no result but their error.
func (x *exchange) batchOf(entries []error, err error) (any, error) {
	result := &batchResult{of: x}
	for i, failed := range entries {
		result.add(messageResult{ID: x.in.Entries[i].ID}, failed)
	}
	return result, err
}
