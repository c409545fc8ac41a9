package sqsapi

import (
	"bytes"
	"errors"
	"reflect"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/queenmq/queen/services/broker/internal/features/sqs"
)

const (
	jsonType     = "application/x-amz-json-1.0"
	headerTarget = "X-Amz-Target"
	targetPrefix = "AmazonSQS."
)

// jsonProtocol is AWS JSON 1.0.
type jsonProtocol struct{}

func (jsonProtocol) contentType() string { return jsonType }

// parameters counts commas, and parses the body only if that upper bound is over the limit.
func (jsonProtocol) parameters(_ string, body []byte) int {
	if most := bytes.Count(body, []byte(",")) + 1; most <= maxParameters {
		return most
	}
	dec := jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowInvalidUTF8(true))
	count := 1
	for count <= maxParameters {
		from := dec.InputOffset()
		if _, err := dec.ReadToken(); err != nil {
			break // the end, or an error that decode will find too
		}
		if bytes.TrimSpace(body[from:dec.InputOffset()])[0] == ',' {
			count++
		}
	}
	return count
}

func (jsonProtocol) decode(x *exchange, body []byte) error {
	if body = bytes.TrimPrefix(body, []byte(byteOrderMark)); len(body) == 0 || json.Unmarshal(body, &x.in) == nil {
		return nil
	}
	x.in = input{}
	return jsonError(json.Unmarshal(body, &x.in, keepingInvalidContent))
}

// keepingInvalidContent is the slower way to decode, which tells invalid Unicode from other errors.
// AllowInvalidUTF8 alone would replace it by U+FFFD, which is a valid character.
var keepingInvalidContent = json.JoinOptions(jsontext.AllowInvalidUTF8(true), json.WithUnmarshalers(json.JoinUnmarshalers(
	json.UnmarshalFromFunc(func(dec *jsontext.Decoder, into *content) error {
		text, valid, err := readString(dec)
		if *into = content(text); !valid {
			*into = "\xff"
		}
		return err
	}),
	json.UnmarshalFromFunc(func(dec *jsontext.Decoder, into *string) error {
		text, valid, err := readString(dec)
		if *into = text; !valid {
			return notUnicode(string(dec.StackPointer()))
		}
		return err
	}),
)))

// readString reads a string and reports whether it is valid Unicode. It leaves any other value to the
// default unmarshaler.
func readString(dec *jsontext.Decoder) (text string, valid bool, err error) {
	if dec.PeekKind() != '"' {
		return "", true, errors.ErrUnsupported
	}
	quoted, err := dec.ReadValue()
	if err != nil {
		return "", true, err
	}
	unquoted, invalid := jsontext.AppendUnquote(nil, quoted)
	return string(unquoted), invalid == nil, nil
}

// jsonError describes an error of the decoder without the names of Go types.
func jsonError(err error) error {
	if _, ok := errors.AsType[*sqs.Error](err); ok || err == nil {
		return err
	}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return serialization.Errorf("The body is not valid JSON: %.100s at byte %d.", syntax.Err, syntax.ByteOffset)
	}
	if wrong, ok := errors.AsType[*json.SemanticError](err); ok && wrong.JSONPointer != "" {
		return serialization.Errorf("The parameter %.100q must be %s.", wrong.JSONPointer[1:], jsonKind(wrong.GoType))
	}
	return serialization.Errorf("The body must be a JSON object.")
}

func jsonKind(t reflect.Type) string {
	switch {
	case t == reflect.TypeFor[[]byte]():
		return "a string in base64"
	case t.Kind() == reflect.Slice:
		return "an array"
	case t.Kind() == reflect.String:
		return "a string"
	case t.Kind() == reflect.Int:
		return "an integer"
	}
	return "an object"
}

func (jsonProtocol) encode(_ *exchange, result any) ([]byte, error) {
	if result == nil {
		return []byte("{}"), nil
	}
	return json.Marshal(result)
}

func (jsonProtocol) encodeFailure(x *exchange, f failure) ([]byte, error) {
	// SDKs take the class of their exception from the type, and its code from this header.
	x.w.Header()["x-amzn-query-error"] = []string{f.queryCode + ";" + f.party()}
	return json.Marshal(struct {
		Type    string `json:"__type"`
		Message string `json:"message"`
	}{"com.amazonaws.sqs#" + string(f.code), f.message})
}
