package sqsapi

import (
	"bytes"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"maps"
	"slices"

	"github.com/queenmq/queen/services/broker/internal/features/sqs"
)

const xmlNamespace = "http://queue.amazonaws.com/doc/2012-11-05/"

func (queryProtocol) contentType() string { return "text/xml" }

func (queryProtocol) encode(x *exchange, result any) ([]byte, error) {
	return document(x.name+"Response", element{x.name + "Result", result}, element{"ResponseMetadata", elements{{"RequestId", x.id}}})
}

func (queryProtocol) encodeFailure(x *exchange, f failure) ([]byte, error) {
	details := elements{{"Type", f.party()}, {"Code", f.queryCode}, {"Message", f.message}, {"Detail", ""}}
	return document("ErrorResponse", element{"Error", details}, element{"RequestId", x.id})
}

// document encodes a response. encoding/xml also escapes carriage returns, which parsers would drop.
func document(root string, children ...element) ([]byte, error) {
	out := bytes.NewBufferString(xml.Header)
	err := xml.NewEncoder(out).EncodeElement(elements(children), xml.StartElement{Name: xml.Name{Space: xmlNamespace, Local: root}})
	return out.Bytes(), err
}

// element is an XML element whose name is not a struct tag. A slice repeats it, and nil leaves it out.
type element struct {
	name  string
	value any
}

// elements are the children of an element.
type elements []element

// MarshalXML implements xml.Marshaler.
func (children elements) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	err := e.EncodeToken(start)
	for _, child := range children {
		err = errors.Join(err, e.EncodeElement(child.value, xml.StartElement{Name: xml.Name{Local: child.name}}))
	}
	return errors.Join(err, e.EncodeToken(start.End()))
}

// The maps in results. In XML, each repeats its element for every key.
type (
	attributeMap        map[string]string
	tagMap              map[string]string
	messageAttributeMap map[string]sqs.Attribute
)

// MarshalXML implements xml.Marshaler.
func (m attributeMap) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	return e.EncodeElement(pairs(m, "Name"), start)
}

// MarshalXML implements xml.Marshaler.
func (m tagMap) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	return e.EncodeElement(pairs(m, "Key"), start)
}

// MarshalXML implements xml.Marshaler.
func (m messageAttributeMap) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	values := make(map[string]elements, len(m))
	for name, a := range m {
		value := element{"StringValue", a.StringValue}
		if len(a.BinaryValue) > 0 {
			value = element{"BinaryValue", base64.StdEncoding.EncodeToString(a.BinaryValue)}
		}
		values[name] = elements{value, {"DataType", a.DataType}}
	}
	return e.EncodeElement(pairs(values, "Name"), start)
}

func pairs[V any](m map[string]V, keyElement string) []elements {
	return convert(slices.Sorted(maps.Keys(m)), func(key string) elements { return elements{{keyElement, key}, {"Value", m[key]}} })
}
