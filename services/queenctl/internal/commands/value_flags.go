package commands

import (
	"bytes"
	"encoding/json"
	"iter"
	"strings"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/input"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

// addValue lets a command take one JSON value as its third argument, from --data or from -f.
func (a *app) addValue(cmd *cobra.Command) (read func(args []string) (json.RawMessage, error)) {
	data := cmd.Flags().String("data", "", "the `JSON` value, instead of the third argument")
	file := cmd.Flags().StringP("file", "f", "", "`file` with the JSON value, or - for standard input")
	cmd.Args = cobra.RangeArgs(2, 3)
	return func(args []string) (json.RawMessage, error) {
		values := args[2:len(args):len(args)]
		if cmd.Flags().Changed("data") {
			values = append(values, *data)
		}
		if (len(values) == 1) == (*file != "") || len(values) > 1 {
			return nil, usagef("give the JSON value once: as the third argument, with --data or with -f")
		}
		if *file != "" {
			return a.readJSONValue(*file)
		}
		if err := json.Unmarshal([]byte(values[0]), new(json.RawMessage)); err != nil {
			return nil, usagef(`the value is not JSON: %w; write a string as '"text"'`, err)
		}
		return json.RawMessage(values[0]), nil
	}
}

// readJSONValue reads a file that holds one JSON value.
func (a *app) readJSONValue(file string) (json.RawMessage, error) {
	text, err := input.ReadFile(file, a.stdin)
	if err != nil {
		return nil, withExit(exitUsage, err)
	}
	if text = bytes.TrimSpace(text); len(text) == 0 {
		return nil, errNothing
	}
	if err := json.Unmarshal(text, new(json.RawMessage)); err != nil {
		return nil, usagef("the input is not one JSON value: %w", err)
	}
	return text, nil
}

// addLaterMessage adds the flags for the message of a timer or a schedule, whose queue is the first argument.
func (a *app) addLaterMessage(cmd *cobra.Command) (read func(args []string) (client.Outgoing, error)) {
	payload := a.addValue(cmd)
	partition := cmd.Flags().String("partition", "", "`partition` of the message (default: Default)")
	headers := cmd.Flags().StringArray("header", nil, "`name=value` of a header of the message; may be repeated")
	return func(args []string) (m client.Outgoing, err error) {
		m = client.Outgoing{Queue: args[0], Partition: *partition, Headers: map[string]string{}}
		for _, header := range *headers {
			name, value, ok := strings.Cut(header, "=")
			if _, repeated := m.Headers[name]; !ok || name == "" || repeated {
				return m, usagef("--header %q: give each header once, as name=value", header)
			}
			m.Headers[name] = value
		}
		m.Payload, err = payload(args)
		return m, err
	}
}

// printOriginals prints a list of the SDK as the broker wrote its elements.
func printOriginals[T interface{ JSON() json.RawMessage }](a *app, list iter.Seq2[T, error], columns ...output.Column) error {
	return output.Each(a.out, func(yield func(json.RawMessage, error) bool) {
		for element, err := range list {
			if !yield(element.JSON(), err) {
				return
			}
		}
	}, columns...)
}
