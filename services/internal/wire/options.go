package wire

import (
	"slices"
	"strings"
)

// OptionType is the type of a queue option, as queen.queue_option_table_v1 names it.
type OptionType string

// The types of queue options.
const (
	OptionInteger OptionType = "integer"
	OptionBoolean OptionType = "boolean"
	OptionLabel   OptionType = "text"
	OptionFactor  OptionType = "factor"  // a number from 1, with or without a fraction
	OptionWeights OptionType = "weights" // an object that gives names whole numbers from 1
)

// Words returns the values of a type that lists them between bars, and nil for any other type.
func (t OptionType) Words() []string {
	if !strings.Contains(string(t), "|") {
		return nil
	}
	return strings.Split(string(t), "|")
}

// QueueOption declares one option of POST /api/v1/configure.
type QueueOption struct {
	Name string
	Type OptionType
	// Min is the lowest integer that is accepted. The highest is math.MaxInt32.
	Min int
	// Doc describes the option in openapi.yaml.
	Doc string
}

// QueueOptions returns the declarations of all queue options.
func QueueOptions() []QueueOption { return slices.Clone(queueOptions) }
