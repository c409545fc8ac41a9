package sqsapi

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/queenmq/queen/services/broker/internal/features/sqs"
)

// queryProtocol has parameters in the URL or in a form, and responses in XML (xml.go).
type queryProtocol struct{}

func (queryProtocol) parameters(query string, body []byte) int {
	return strings.Count(query, "&") + bytes.Count(body, []byte("&")) + 1
}

// decode ignores Content-Type, which some clients do not sign.
func (queryProtocol) decode(x *exchange, body []byte) error {
	values, err := parseForm(x.r.URL.RawQuery, string(body))
	if err != nil {
		return err
	}
	if values["Version"] == snsVersion {
		return errSNS
	}
	if err := x.choose(values["Action"]); err != nil {
		return err
	}
	x.in = form{values: values, err: &err}.input(x.name)
	return err
}

// parseForm merges the parameters of some texts. Unlike url.ParseQuery it takes a semicolon for text. It
// rejects a second value for a name, because a signature does not cover their order.
func parseForm(texts ...string) (map[string]string, error) {
	values := map[string]string{}
	for _, text := range texts {
		for pair := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '&' }) {
			rawName, rawValue, _ := strings.Cut(pair, "=")
			name, nameErr := url.QueryUnescape(rawName)
			value, valueErr := url.QueryUnescape(rawValue)
			if nameErr != nil || valueErr != nil {
				return nil, malformedQueryString.Errorf("The parameter %.100q has a %% without two hexadecimal digits; write it as %%25.", rawName)
			}
			if earlier, ok := values[name]; ok && earlier != value {
				return nil, sqs.InvalidParameterValue.Errorf("The parameter %.100q has more than one value.", name)
			}
			values[name] = value
		}
	}
	return values, nil
}

// form reads the parameters of a request, or those of one item of a list.
type form struct {
	prefix string            // the name of the item, with a trailing dot
	values map[string]string // by the rest of their names
	err    *error            // the first error of the request
}

func (f form) input(action string) input {
	return input{
		message: f.message(), Entries: convert(f.items(action+"RequestEntry"), form.message),

		QueueURL: f.text("QueueUrl"), QueueName: f.text("QueueName"), QueueNamePrefix: f.text("QueueNamePrefix"),
		MaxResults: f.number("MaxResults"), NextToken: f.text("NextToken"),

		Attributes: readMap(f, "Attribute", "Name", form.value), AttributeNames: f.list("AttributeName"),
		Tags: readMap(f, "Tag", "Key", form.value), TagKeys: f.list("TagKey"),
		Label: f.text("Label"), AWSAccountIDs: f.list("AWSAccountId"), Actions: f.list("ActionName"),

		MaxNumberOfMessages: f.number("MaxNumberOfMessages"), WaitTimeSeconds: f.number("WaitTimeSeconds"),
		MessageAttributeNames: f.list("MessageAttributeName"), MessageSystemAttributeNames: f.list("MessageSystemAttributeName"),
		ReceiveRequestAttemptID: f.text("ReceiveRequestAttemptId"),

		SourceArn: f.text("SourceArn"), DestinationArn: f.text("DestinationArn"), TaskHandle: f.text("TaskHandle"),
		MaxNumberOfMessagesPerSecond: f.number("MaxNumberOfMessagesPerSecond"),
	}
}

func (f form) message() message {
	return message{
		ID: f.text("Id"), MessageBody: content(f.values["MessageBody"]), DelaySeconds: f.number("DelaySeconds"),
		MessageGroupID: f.optional("MessageGroupId"), MessageDeduplicationID: f.optional("MessageDeduplicationId"),
		ReceiptHandle: f.text("ReceiptHandle"), VisibilityTimeout: f.number("VisibilityTimeout"),
		MessageAttributes:       readMap(f, "MessageAttribute", "Name", form.attribute),
		MessageSystemAttributes: readMap(f, "MessageSystemAttribute", "Name", form.attribute),
	}
}

func (f form) attribute() attribute {
	return attribute{DataType: f.text("Value.DataType"), StringValue: content(f.values["Value.StringValue"]), BinaryValue: f.binary("Value.BinaryValue")}
}

func (f form) value() string { return f.text("Value") }

func (f form) fail(err error) { *f.err = cmp.Or(*f.err, err) }

func (f form) reject(name, allowed string) {
	f.fail(sqs.InvalidParameterValue.Errorf("Value %.100q for parameter %s is invalid: it must be %s.", f.values[name], f.prefix+name, allowed))
}

func (f form) text(name string) string {
	text := f.values[name]
	if !utf8.ValidString(text) {
		f.fail(notUnicode(strings.TrimSuffix(f.prefix+name, ".")))
	}
	return text
}

func (f form) optional(name string) *string {
	if _, ok := f.values[name]; !ok {
		return nil
	}
	return new(f.text(name))
}

func (f form) number(name string) *int {
	text, ok := f.values[name]
	if !ok {
		return nil
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		f.reject(name, "an integer")
	}
	return &n
}

func (f form) binary(name string) []byte {
	decoded, err := base64.StdEncoding.AppendDecode(nil, []byte(f.values[name]))
	if err != nil {
		f.reject(name, "base64, with + written as %2B")
	}
	return decoded
}

func (f form) list(name string) []string {
	return convert(f.items(name), func(item form) string { return item.text("") })
}

// items returns the items of a list in the order of their numbers. One without a number comes first.
func (f form) items(list string) []form {
	items := map[int]form{}
	for name, value := range f.values {
		first, member, _ := strings.Cut(name, ".")
		if first != list || name == list && value == "" { // the latter is how SDKs send an empty list
			continue
		}
		position, prefix := -1, f.prefix+list+"."
		digits, rest, _ := strings.Cut(member, ".")
		if n, err := strconv.Atoi(digits); err == nil && n >= 0 && strconv.Itoa(n) == digits {
			position, prefix, member = n, prefix+digits+".", rest
		}
		if _, ok := items[position]; !ok {
			items[position] = form{prefix: prefix, values: map[string]string{}, err: f.err}
		}
		items[position].values[member] = value
	}
	return convert(slices.Sorted(maps.Keys(items)), func(position int) form { return items[position] })
}

// readMap reads a list whose items each have a key and a value.
func readMap[V any](f form, list, key string, value func(form) V) map[string]V {
	items := f.items(list)
	if len(items) == 0 {
		return nil
	}
	all := make(map[string]V, len(items))
	for _, item := range items {
		name := item.optional(key)
		if name == nil {
			f.fail(sqs.Missing(item.prefix + key))
			return nil
		}
		if _, repeated := all[*name]; repeated {
			item.reject(key, "different in each item")
		}
		all[*name] = value(item)
	}
	return all
}
