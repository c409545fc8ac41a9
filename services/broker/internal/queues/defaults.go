package queues

import (
	"encoding/json"

	"github.com/queenmq/queen/pkg/wire"
)

var defaultNames = func() *wire.Names {
	var names []string
	for _, o := range wire.QueueOptions() {
		names = append(names, o.Name)
	}
	return wire.NewNames(names...).Strict()
}()

// ReadDefaults reads an object of options as the defaults of new queues. Unlike /configure, it rejects an unknown
// option, which would be missing from every queue.
func ReadDefaults(options []byte) (json.RawMessage, wire.Warnings, error) {
	if err := wire.ReadObject(options, defaultNames).Err(); err != nil {
		return nil, nil, err
	}
	req, warnings, err := wire.ReadConfigure(append(append([]byte(`{"queue":"","options":`), options...), '}'))
	return req.Options, warnings, err
}
