package commands

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/input"
)

// addValue lets a command take one JSON value as its third argument, from --data or from -f.
func (a *app) addValue(cmd *cobra.Command) (read func(args []string) (json.RawMessage, error)) {
	data := cmd.Flags().String("data", "", "the `JSON` value, instead of the third argument")
	file := cmd.Flags().StringP("file", "f", "", "`file` with the JSON value, or - for standard input")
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
	unordered := cmd.Flags().Bool("unordered", false, "push the message without order, so that it waits for no other")
	headers := cmd.Flags().StringArray("header", nil, "`name=value` of a header of the message; may be repeated")
	return func(args []string) (m client.Outgoing, err error) {
		m = client.Outgoing{Queue: args[0], Partition: *partition, Unordered: client.Unordered(*unordered)}
		if m.Headers, err = parseHeaders(*headers); err != nil {
			return m, err
		}
		m.Payload, err = payload(args)
		return m, err
	}
}

// parseHeaders reads the values of --header, which are name=value or, as for curl, "name: value".
func parseHeaders(flags []string) (map[string]string, error) {
	headers := map[string]string{}
	for _, header := range flags {
		at := strings.IndexAny(header, "=:")
		if at < 1 {
			return nil, usagef("--header %q is not of the form name=value", header)
		}
		name, value := header[:at], header[at+1:]
		if header[at] == ':' {
			value = strings.TrimSpace(value)
		}
		if _, repeated := headers[name]; repeated {
			return nil, usagef("the header %q is given twice", name)
		}
		headers[name] = value
	}
	return headers, nil
}
