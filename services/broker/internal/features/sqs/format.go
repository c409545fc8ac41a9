package sqs

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"

	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/headers"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// This file defines how an SQS message is stored, so that native consumers can read it, and how SQS consumers see a
// native message. Stored messages must stay readable.

// metadataHeader holds the metadata as JSON. No attribute can have this name.
const metadataHeader = "AWS.Queen"

// The forms of a payload. In the first two, each attribute is a header, in base64 if it is binary.
const (
	formJSON    = "json"    // the body, which is a JSON object or array
	formText    = "text"    // the body as a JSON string
	formWrapped = "wrapped" // a content, because the attributes do not fit into the headers
)

type metadata struct {
	Form            string            `json:"body"`
	Types           map[string]string `json:"types,omitempty"` // of the attributes that are no plain String
	GroupID         string            `json:"groupId,omitempty"`
	DeduplicationID string            `json:"deduplicationId,omitempty"`
	Trace           string            `json:"trace,omitempty"`
	// Source is the queue from which a dead letter came, and SentMillis the time when it was sent there.
	Source     string `json:"source,omitempty"`
	SentMillis int64  `json:"sent,omitzero"`
}

// content is a message as SQS clients see it.
type content struct {
	Body       string               `json:"body"`
	Attributes map[string]Attribute `json:"attributes"`

	meta metadata
	// others holds the headers of a native message that are no attributes. A move keeps them.
	others map[string]string
}

// encode returns the payload and the headers of a message.
func (c *content) encode() (payload, header []byte, err error) {
	meta, values := c.meta, map[string]string{}
	meta.Types = map[string]string{}
	maps.Copy(values, c.others)
	for name, a := range c.Attributes {
		if values[name] = a.StringValue; a.binary() {
			values[name] = base64.StdEncoding.EncodeToString(a.BinaryValue)
		}
		if a.DataType != stringType {
			meta.Types[name] = a.DataType
		}
	}
	if payload = []byte(c.Body); meta.Form == formJSON || isDocument(payload) {
		meta.Form = formJSON
	} else {
		meta.Form = formText
		if payload, err = json.Marshal(c.Body); err != nil {
			return nil, nil, fmt.Errorf("encode the body: %w", err)
		}
	}
	if header, err = encodeHeaders(values, meta); err == nil {
		return payload, header, nil
	}
	meta.Form, meta.Types = formWrapped, nil
	if payload, err = json.Marshal(c, json.Deterministic(true)); err != nil {
		return nil, nil, fmt.Errorf("encode the attributes: %w", err)
	}
	header, err = encodeHeaders(map[string]string{}, meta)
	return payload, header, err
}

// isDocument reports whether a body is a JSON object or array that a push would keep byte for byte.
func isDocument(body []byte) bool {
	first, last := body[0], body[len(body)-1]
	return (first == '{' && last == '}' || first == '[' && last == ']') && wire.CheckPayload(body) == nil
}

// encodeHeaders adds the metadata to values. It fails if they exceed the limits on headers.
func encodeHeaders(values map[string]string, meta metadata) ([]byte, error) {
	text, err := json.Marshal(meta, json.Deterministic(true))
	if err == nil {
		values[metadataHeader] = string(text)
		text, err = json.Marshal(values, json.Deterministic(true))
	}
	if err != nil {
		return nil, fmt.Errorf("encode the headers: %w", err)
	}
	return headers.Parse(text)
}

// escapeForXML escapes the two characters that JSON can hold and XML cannot. They occur only in strings, whose value stays the same.
var escapeForXML = strings.NewReplacer("\ufffe", `\ufffe`, "\uffff", `\uffff`)

// decode reads a stored message. Native producers can set any header, so one whose metadata does not fit counts as native.
func decode(payload, header []byte) content {
	var (
		c      content
		values map[string]string
	)
	if json.Unmarshal(header, &values) != nil || !c.read(payload, values[metadataHeader]) {
		c = content{meta: metadata{Form: formJSON}}
	}
	if c.meta.Form == formJSON {
		if c.Body = string(store.AsJSON(payload)); !validText(c.Body) {
			c.Body = escapeForXML.Replace(c.Body)
		}
	}
	if delete(values, metadataHeader); c.meta.Form != formWrapped && len(values) > 0 {
		c.takeAttributes(values)
	}
	return c
}

// read decodes the metadata, and a payload that is not the body itself. It reports whether a send could have written them.
func (c *content) read(payload []byte, meta string) bool {
	m := &c.meta
	if json.Unmarshal([]byte(meta), m) != nil || m.Source != "" && !validQueueName(m.Source) || len(m.Trace) > maxTraceBytes || !validText(m.Trace) ||
		checkID("", optional(m.GroupID)) != nil || checkID("", optional(m.DeduplicationID)) != nil {
		return false
	}
	var into any
	switch m.Form {
	case formText:
		into = &c.Body
	case formWrapped:
		into = c
	default:
		return m.Form == formJSON
	}
	return json.Unmarshal(payload, into) == nil && c.Body != "" && validText(c.Body) && checkAttributes(c.Attributes) == nil
}

// takeAttributes turns the first valid headers, by name, into attributes.
func (c *content) takeAttributes(values map[string]string) {
	c.Attributes, c.others = map[string]Attribute{}, values
	names := slices.Sorted(maps.Keys(values))
	if i := slices.Index(names, settle.OriginalHeader); i >= 0 { // it must not take the place of a producer's header
		names = append(slices.Delete(names, i, i+1), settle.OriginalHeader)
	}
	for _, name := range names {
		a := Attribute{DataType: cmp.Or(c.meta.Types[name], stringType)}
		var err error
		if a.binary() {
			a.BinaryValue, err = base64.StdEncoding.DecodeString(values[name])
		} else {
			a.StringValue = values[name]
		}
		if err == nil && len(c.Attributes) < maxAttributes && checkAttribute(name, a) == nil {
			c.Attributes[name] = a
			delete(values, name)
		}
	}
}
