package queues

import (
	"bytes"
	"encoding/json"
	"errors"

	"github.com/queenmq/queen/services/internal/wire"
)

// ReadDefaults reads an object of options as the defaults of new queues.
func ReadDefaults(options []byte) (json.RawMessage, wire.Warnings, error) {
	// Anything but one object could add members to the request below.
	if !json.Valid(options) || bytes.TrimSpace(options)[0] != '{' {
		return nil, nil, errors.New(`a JSON object of queue options is needed, such as {"maxDeliveries":5}`)
	}
	req, warnings, err := wire.ReadConfigure(append(append([]byte(`{"queue":"","options":`), options...), '}'))
	return req.Options, warnings, err
}
