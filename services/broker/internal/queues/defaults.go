package queues

import (
	"bytes"
	"encoding/json"
	"errors"

	"github.com/queenmq/queen/services/internal/wire"
)

// ReadDefaults reads an object of options as the defaults of new queues.
func ReadDefaults(options []byte) (json.RawMessage, wire.Warnings, error) {
	if !json.Valid(options) || bytes.TrimSpace(options)[0] != '{' {
		return nil, nil, errors.New(`a JSON object of queue options is needed, such as {"maxDeliveries":5}`)
	}
	body, err := wire.Marshal(map[string]any{wire.KindQueue: "", "options": json.RawMessage(options)})
	if err != nil {
		return nil, nil, err
	}
	req, warnings, err := ReadConfigure(body)
	return req.Options, warnings, err
}
