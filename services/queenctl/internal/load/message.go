package load

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/pkg/client/instant"
)

const wrappedMembers = "a message has data, and may have partition, ordered, transactionId, headers, and delayMs or deliverAt"

// TraceIDHeader carries a trace id, because the member of a push takes only a UUID, and none beside a delay.
const TraceIDHeader = "traceId"

// Mapping says how a record becomes a message.
type Mapping struct {
	Queue string
	// Partition is for the records that name none.
	Partition string
	// Unordered is for the records that have no member "ordered".
	Unordered client.Unordered
	// PartitionKey is the path of the payload's member that names the partition, such as user.id.
	PartitionKey string
	// TransactionID is the id of the first record. The others get it with "-" and their number.
	TransactionID string
	Headers       map[string]string
	// Delay or DeliverAt is for the records that have neither.
	Delay     time.Duration
	DeliverAt time.Time
	// Wrapped says that a record is an object with the payload in data. What it names takes
	// precedence over the other fields.
	Wrapped bool
}

// message is a record that is ready to be pushed.
type message struct {
	client.Outgoing
	// unknown is the name of a member of the wrapper that has no meaning.
	unknown string
	// timed says that the wrapper has delayMs or deliverAt.
	timed bool
	// origin is a hash of where and when an exported message was stored, and offset is its offset
	// there. Both are zero for other records.
	origin uint64
	offset string
	entry  entry
}

// log tells the ordered messages of a partition from its unordered ones, which have offsets and a dedup window of their own.
func (m *message) log() string {
	if m.Unordered {
		return m.Partition + "\nunordered" // no name has a line break
	}
	return m.Partition
}

// message returns the message of the record with this number.
func (m *Mapping) message(record json.RawMessage, number int) (_ *message, err error) {
	out, payload := &message{Outgoing: client.Outgoing{Queue: m.Queue, Headers: m.Headers, Unordered: m.Unordered}}, record
	if m.Wrapped {
		if payload, err = out.unwrap(record); err != nil {
			return nil, err
		}
		if out.unknown != "" {
			return nil, fmt.Errorf("the member %q is unknown; %s", out.unknown, wrappedMembers)
		}
	}
	out.Payload = payload
	if !out.timed {
		out.Delay, out.DeliverAt = m.Delay, m.DeliverAt
	}
	if out.Partition == "" && m.PartitionKey != "" {
		if out.Partition, err = name(m.PartitionKey, lookUp(gjson.ParseBytes(payload), m.PartitionKey)); err != nil {
			return nil, err
		}
		if out.Partition == "" && m.Partition == "" {
			return nil, fmt.Errorf("the payload has no value for --partition-key %q; add one, or name a --partition for such records", m.PartitionKey)
		}
	}
	out.Partition = cmp.Or(out.Partition, m.Partition)
	if out.TransactionID == "" && m.TransactionID != "" {
		if out.TransactionID = m.TransactionID; number > 1 {
			out.TransactionID = fmt.Sprintf("%s-%d", m.TransactionID, number)
		}
	}
	out.entry = entry{place: cmp.Or(out.origin, uint64(number)), content: shortHash(record, out.log(), out.TransactionID)}
	return out, nil
}

// spelling removes the differences between transactionId, transaction_id and Transaction ID.
var spelling = strings.NewReplacer("_", "", "-", "", " ", "")

// unwrap copies the members of a wrapper to the message, and returns the payload.
func (m *message) unwrap(record json.RawMessage) (payload json.RawMessage, err error) {
	wrapper := gjson.ParseBytes(record)
	if !wrapper.IsObject() {
		return nil, errors.New("not an object; " + wrappedMembers)
	}
	var queue, createdAt string
	for key, value := range wrapper.ForEach {
		switch strings.ToLower(spelling.Replace(key.Str)) {
		case "data":
			payload = json.RawMessage(value.Raw)
		case "partition":
			m.Partition, err = name(key.Str, value)
		case "ordered":
			if value.IsBool() {
				m.Unordered = value.Type == gjson.False
			} else if value.Type != gjson.Null {
				err = fmt.Errorf("%q must be true or false", key.Str)
			}
		case "transactionid":
			m.TransactionID, err = name(key.Str, value)
		case "headers":
			m.Headers, err = withHeaders(m.Headers, value)
		case "traceid":
			if value.Type != gjson.Null {
				m.Headers, err = withHeaders(m.Headers, gjson.Parse(`{"`+TraceIDHeader+`":`+value.Raw+`}`))
			}
		case "delayms", "deliverat":
			err = m.readDelay(key.Str, value)
		case "delay", "delayseconds":
			err = fmt.Errorf("%q would be ignored; use delayMs, in milliseconds, or deliverAt", key.Str)
		case "queue":
			queue = value.String()
		case "offset":
			m.offset = value.String()
		case "createdat":
			createdAt = value.String()
		case "partitionid", "id", "leaseid", "retrycount", "producersub", "consumergroup", "deliveryattempt",
			"attempt", "suspect", "replayof", "errormessage", "failedat", "isencrypted":
			// export, pop, tail and dlq list describe a stored message with these.
		case "error": // dlq list says so why data is null
			err = fmt.Errorf("the member %q says that the payload could not be read: %.200s; %s", key.Str, value.Raw, wrappedMembers)
		default:
			m.unknown = cmp.Or(m.unknown, key.Str)
		}
		if err != nil {
			return nil, err
		}
	}
	if payload == nil {
		return nil, errors.New(`"data" is missing; ` + wrappedMembers)
	}
	if m.offset != "" {
		m.origin = shortHash(nil, queue, m.log(), m.offset, createdAt)
	}
	return payload, nil
}

func isDelayed(m client.Outgoing) bool { return m.Delay > 0 || !m.DeliverAt.IsZero() }

// readDelay reads the member delayMs or deliverAt.
func (m *message) readDelay(member string, value gjson.Result) error {
	const longest = math.MaxInt64 / int64(time.Millisecond) // the broker's limit is lower
	switch {
	case value.Type == gjson.Null:
		return nil
	case m.timed:
		return errors.New("a message can have delayMs or deliverAt, but not both")
	case strings.EqualFold(spelling.Replace(member), "deliverAt"):
		var ok bool
		if m.DeliverAt, ok = instant.Parse(value.String(), time.Now()); !ok {
			return fmt.Errorf("%q must be %s", member, instant.Forms)
		}
	default:
		millis, err := strconv.ParseInt(value.String(), 10, 64)
		if err != nil || millis < 0 || millis > longest {
			return fmt.Errorf("%q must be a whole number of milliseconds, from 0 to ten years", member)
		}
		m.Delay = time.Duration(millis) * time.Millisecond
	}
	m.timed = true
	return nil
}

func withHeaders(common map[string]string, own gjson.Result) (map[string]string, error) {
	if own.Type == gjson.Null {
		return common, nil
	}
	if !own.IsObject() {
		return nil, errors.New(`"headers" must be an object of strings`)
	}
	headers := map[string]string{}
	maps.Copy(headers, common)
	for key, value := range own.ForEach {
		if value.Type != gjson.String {
			return nil, fmt.Errorf("the header %q must be a string", key.Str)
		}
		if err := cmp.Or(checkEscapes(key), checkEscapes(value)); err != nil {
			return nil, fmt.Errorf("the header %q: %w", key.Str, err)
		}
		headers[key.Str] = value.Str
	}
	return headers, nil
}

// name returns a string, or a number or boolean as it is written. It is empty for null or no value.
func name(member string, value gjson.Result) (string, error) {
	switch value.Type {
	case gjson.Null:
		return "", nil
	case gjson.String:
		if err := checkEscapes(value); err != nil {
			return "", fmt.Errorf("%q: %w", member, err)
		}
		return value.Str, nil
	case gjson.JSON:
		return "", fmt.Errorf("%q must be a string or a number, not an object or an array", member)
	}
	return value.Raw, nil
}

// checkEscapes rejects a string with a lone surrogate such as \ud800, which gjson reads as U+FFFD.
func checkEscapes(text gjson.Result) error {
	if !jsontext.Value(text.Raw).IsValid() {
		return fmt.Errorf("%.40s has half of a surrogate pair, which is not a character", text.Raw)
	}
	return nil
}

// lookUp follows a path of names and indexes that are separated by dots. A name may itself contain
// dots, as that of a column can, and matches in another letter case if none matches exactly.
func lookUp(value gjson.Result, path string) gjson.Result {
	if value.Type != gjson.JSON {
		return gjson.Result{}
	}
	for _, equal := range []func(a, b string) bool{func(a, b string) bool { return a == b }, strings.EqualFold} {
		for key, member := range value.ForEach {
			step := key.String()
			if equal(step, path) {
				return member
			}
			if len(path) > len(step) && path[len(step)] == '.' && equal(step, path[:len(step)]) {
				if found := lookUp(member, path[len(step)+1:]); found.Exists() {
					return found
				}
			}
		}
	}
	return gjson.Result{}
}
