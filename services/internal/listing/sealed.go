package listing

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Sealed says how to show an encrypted text of an object: the member with the envelope, and the members to
// set, each with the function that derives it from the text, or nil.
type Sealed struct {
	envelope string
	shown    map[string]func(string) string
}

func errorField(name string) Sealed {
	return Sealed{"sealedError", map[string]func(string) string{name: nil}}
}

// The encrypted texts in the results of procedures.
var (
	LastError      = errorField("lastError")
	ErrorMessage   = errorField("errorMessage")
	TopError       = errorField("error")
	Response       = Sealed{"sealedResponse", map[string]func(string) string{"response": nil}}
	ErrorSignature = Sealed{"sealedError", map[string]func(string) string{"text": Signature}}
	Cause          = Sealed{"sealedError", map[string]func(string) string{
		"text": Signature, "example": func(text string) string { return firstChars(text, 1000) },
	}}
)

// Open decrypts the field of an object. If that fails, the text that stands for it stays.
func (f Sealed) Open(keys *envelope.Keyring, object map[string]json.RawMessage) {
	sealed, ok := object[f.envelope]
	if !ok {
		return
	}
	delete(object, f.envelope)
	opened, err := keys.Open(nil, sealed)
	if err != nil {
		return
	}
	for name, derive := range f.shown {
		text := string(opened)
		if derive != nil {
			text = derive(text)
		}
		object[name], _ = json.Marshal(text) //nolint:errchkjson // a string cannot fail
	}
}

// Opening returns a function for the result of a call, which decrypts the text in the objects at a path of member
// names. An array on the path stands for its elements. Nothing else is searched, because clients write other parts.
func (f Sealed) Opening(keys *envelope.Keyring, path ...string) func(json.RawMessage, error) (json.RawMessage, error) {
	return func(doc json.RawMessage, err error) (json.RawMessage, error) {
		if err != nil {
			return nil, err
		}
		opened, err := f.openAt(keys, doc, path)
		if err != nil {
			return nil, fmt.Errorf("decrypt errors: %w", errors.Join(sqlcall.ErrUnreadable, err))
		}
		return opened, nil
	}
}

func (f Sealed) openAt(keys *envelope.Keyring, doc json.RawMessage, path []string) (_ json.RawMessage, err error) {
	if !bytes.Contains(doc, []byte(`"`+f.envelope+`"`)) {
		return doc, nil
	}
	if doc[0] == '[' {
		var elements []json.RawMessage
		err = json.Unmarshal(doc, &elements)
		for i := 0; i < len(elements) && err == nil; i++ {
			elements[i], err = f.openAt(keys, elements[i], path)
		}
		if err != nil {
			return nil, err
		}
		return json.Marshal(elements)
	}
	var object map[string]json.RawMessage
	if err := json.Unmarshal(doc, &object); err != nil {
		return nil, err
	}
	if len(path) == 0 {
		f.Open(keys, object)
	} else if inner, ok := object[path[0]]; ok {
		if object[path[0]], err = f.openAt(keys, inner, path[1:]); err != nil {
			return nil, err
		}
	}
	return json.Marshal(object)
}
