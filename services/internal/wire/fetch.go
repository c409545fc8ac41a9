package wire

import (
	"cmp"
	"math"
	"strconv"
	"time"

	"github.com/google/uuid"
)

// Limits of POST /api/v1/fetch.
const (
	FetchEntriesMax   = 1024
	FetchBytesDefault = 1 << 20  // of one entry's records
	FetchBytesMax     = 16 << 20 // of one entry's records, and of all records together
	FetchWaitMax      = time.Minute
)

// Errors of a fetch entry, beside CodeSegmentCorrupt and CodeKeyMissing.
const (
	CodeUnknownQueue      = "UNKNOWN_TOPIC_OR_PARTITION"
	CodePartitionReplaced = "PARTITION_REPLACED"
	CodeOffsetOutOfRange  = "OFFSET_OUT_OF_RANGE"
)

// Fetch is the body of POST /api/v1/fetch.
type Fetch struct {
	Entries []FetchEntry
	MaxWait time.Duration
}

// FetchEntry asks for up to MaxBytes of a partition's records, from an offset.
type FetchEntry struct {
	Queue, Partition string
	Offset, MaxBytes int64
	PartitionID      uuid.NullUUID // the partition that the offset belongs to, if the reader knows it
}

var (
	fetchEntryNames = NewNames(KindQueue, KindPartition, "offset", "maxBytes", "partitionId", MemberOrdered).Mistake("partitionKey", KindPartition).Unsupported("maxWaitMs", `"maxWaitMs" beside "entries"`)
	fetchNames      = NewNames("entries", "maxWaitMs").Inside("entries", fetchEntryNames).Mistake("timeout", "maxWaitMs").Mistake("wait", "maxWaitMs")
)

// ReadFetch reads the body of a fetch. It lowers maxBytes and maxWaitMs to their limits. The result
// does not alias the body.
func ReadFetch(body []byte) (Fetch, Warnings, error) {
	var req Fetch
	top := ReadNested(body, fetchNames, func(p *Parser, name string) (bool, error) {
		if name != "entries" || p.dec.PeekKind() == 'n' {
			return false, nil
		}
		var f Fields
		return true, p.Objects(fetchEntryNames, &f, func() error {
			if len(req.Entries) == FetchEntriesMax {
				return Invalid("entries: at most %d are allowed", FetchEntriesMax)
			}
			req.Entries = append(req.Entries, fetchEntry(&f))
			return f.err
		})
	})
	req.MaxWait = time.Duration(top.Limit("maxWaitMs", 0, 0, int(FetchWaitMax.Milliseconds()))) * time.Millisecond
	if top.err == nil && !top.Given("entries") {
		top.Reject("entries", "an array of {queue, partition, offset} is needed")
	}
	return req, top.Warnings(), top.err
}

func fetchEntry(f *Fields) FetchEntry {
	e := FetchEntry{
		Queue: f.Name(KindQueue, KindQueue), Partition: f.Log(cmp.Or(f.Name(KindPartition, KindPartition), DefaultPartition)),
		Offset: int64(f.Int("offset", -1, 0, math.MaxInt)), MaxBytes: int64(f.Limit("maxBytes", FetchBytesDefault, 0, FetchBytesMax)),
	}
	e.PartitionID.UUID, e.PartitionID.Valid = f.OptionalUUID("partitionId")
	if !f.Given(KindQueue) {
		f.Reject(KindQueue, "a name is needed")
	}
	if e.Offset < 0 {
		f.Reject("offset", "a whole number from 0 is needed")
	}
	return e
}

// FetchRecord is one message in the response of a fetch.
type FetchRecord struct {
	Offset        int64
	TransactionID string
	Payload       []byte // JSON
	Headers       []byte // a JSON object, or nil
	StoredAt      string
	ID            uuid.UUID
	TraceID       uuid.UUID
	HasTrace      bool
	ProducerSub   string
	ReplayOf      *Original
}

// FetchResult is one entry in the response of a fetch.
type FetchResult struct {
	Queue, Partition string
	Records          []byte // written by AppendFetchRecord
	PartitionID      uuid.NullUUID
	HasWatermarks    bool
	High, Start      int64
	Error, Detail    string
}

// AppendFetchRecord appends a record, after a comma unless it is the first of its entry.
func AppendFetchRecord(dst []byte, first bool, r *FetchRecord) []byte {
	if !first {
		dst = append(dst, ',')
	}
	dst = strconv.AppendInt(append(dst, `{"offset":`...), r.Offset, 10)
	dst = AppendString(append(dst, `,"transactionId":`...), r.TransactionID)
	dst = append(append(dst, `,"payload":`...), r.Payload...)
	if len(r.Headers) > 0 {
		dst = append(append(dst, `,"headers":`...), r.Headers...)
	}
	dst = AppendString(append(dst, `,"ts":`...), r.StoredAt)
	dst = appendUUID(append(dst, `,"id":`...), r.ID)
	if r.HasTrace {
		dst = appendUUID(append(dst, `,"traceId":`...), r.TraceID)
	}
	if r.ProducerSub != "" {
		dst = AppendString(append(dst, `,"producerSub":`...), r.ProducerSub)
	}
	return append(r.ReplayOf.appendMember(dst), '}')
}

// AppendFetchResponse appends the response of a fetch. paused reports pop maintenance.
func AppendFetchResponse(dst []byte, results []FetchResult, paused bool) []byte {
	dst = append(dst, `{"entries":[`...)
	for i := range results {
		r := &results[i]
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = AppendString(append(dst, `{"queue":`...), r.Queue)
		partition := r.Partition
		if r.PartitionID.UUID[6] == unorderedByte { // an entry without "ordered" reads that log if there is no other
			partition = StoredName(UserName(partition), false)
		}
		dst = appendPartition(dst, partition)
		dst = append(append(append(dst, `,"records":[`...), r.Records...), ']')
		if r.PartitionID.Valid {
			dst = append(AppendUUID(append(dst, `,"partitionId":"`...), r.PartitionID.UUID), '"')
		}
		if r.HasWatermarks {
			dst = strconv.AppendInt(append(dst, `,"highWatermark":`...), r.High, 10)
			dst = strconv.AppendInt(append(dst, `,"logStartOffset":`...), r.Start, 10)
		}
		if r.Error != "" {
			dst = AppendString(append(dst, `,"error":`...), r.Error)
			dst = AppendString(append(dst, `,"detail":`...), r.Detail)
		}
		dst = append(dst, '}')
	}
	dst = append(dst, ']')
	if paused {
		dst = append(dst, `,"paused":true`...)
	}
	return append(dst, '}')
}
