package wire

import (
	"bytes"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	jsonv1 "github.com/go-json-experiment/json/v1"
)

// Members is embedded in a response that has all members of a JSON object, such as the result of a procedure,
// beside fields of its own. Only Marshal and MarshalLarge know it.
type Members struct {
	Object jsontext.Value `json:",embed"`
}

// MembersOf returns the members of a JSON object.
func MembersOf(object []byte) Members { return Members{object} }

// The rules of encoding/json keep the repeated names and the escapes of a payload, and its struct tags keep their meaning.
var marshalOptions = json.JoinOptions(jsonv1.DefaultOptionsV1(), jsontext.EscapeForHTML(false), jsontext.EscapeForJS(false))

// Marshal encodes a response. It removes the white space from raw values.
func Marshal(response any) ([]byte, error) { return json.Marshal(response, marshalOptions) }

// MarshalLarge is Marshal for a response of up to size bytes, which it allocates once. A buffer that grows needs
// several times that memory.
func MarshalLarge(response any, size int) ([]byte, error) {
	// The encoder grows a buffer that has less than a quarter of its content free.
	out := bytes.NewBuffer(make([]byte, 0, size+size/4+1))
	err := json.MarshalWrite(out, response, marshalOptions)
	return out.Bytes(), err
}
