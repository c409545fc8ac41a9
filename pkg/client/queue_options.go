package client

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// QueueOptionNames returns the API's names of all options, sorted.
func QueueOptionNames() []string { return slices.Sorted(maps.Keys(new(QueueOptions).fields())) }

// MarshalJSON encodes the options that are set or reset.
func (o QueueOptions) MarshalJSON() ([]byte, error) {
	members, err := o.members()
	if err != nil {
		return nil, err
	}
	return encodeJSON(members)
}

func (o QueueOptions) members() (map[string]json.RawMessage, error) {
	fields := o.fields()
	members := map[string]json.RawMessage{}
	for name, field := range fields {
		if d, ok := field.(*durationOption); ok && *d.field != nil && **d.field%d.unit != 0 {
			return nil, invalid("option %s is %s; it must be a multiple of %s", name, **d.field, d.unit)
		}
		value, err := encodeJSON(field)
		if err != nil {
			return nil, invalid("option %s: %w", name, err)
		}
		if string(value) != "null" {
			members[name] = value
		}
	}
	for _, name := range o.Reset {
		if fields[name] == nil {
			return nil, invalid("cannot reset %q; the options are %s", name, strings.Join(QueueOptionNames(), ", "))
		}
		if value := members[name]; value != nil && string(value) != "null" {
			return nil, invalid("option %s is both set and reset", name)
		}
		members[name] = json.RawMessage("null")
	}
	return members, nil
}

// UnmarshalJSON skips unknown members, which a newer broker may send. Check input from people
// against [QueueOptionNames].
func (o *QueueOptions) UnmarshalJSON(data []byte) error {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(data, &members); err != nil {
		return err
	}
	fields := o.fields()
	for _, name := range slices.Sorted(maps.Keys(members)) {
		switch {
		case fields[name] == nil:
		case string(members[name]) == "null":
			o.Reset = append(o.Reset, name)
		default:
			if err := json.Unmarshal(members[name], fields[name]); err != nil {
				return fmt.Errorf("option %s: %w", name, err)
			}
		}
	}
	return nil
}

// durationOption is a duration that the API counts in a unit.
type durationOption struct {
	field **time.Duration
	unit  time.Duration
}

func (d *durationOption) MarshalJSON() ([]byte, error) {
	if *d.field == nil {
		return []byte("null"), nil
	}
	return json.Marshal(int64(**d.field / d.unit))
}

func (d *durationOption) UnmarshalJSON(data []byte) error {
	var count int32
	if err := json.Unmarshal(data, &count); err != nil {
		return err
	}
	*d.field = new(time.Duration(count) * d.unit)
	return nil
}
