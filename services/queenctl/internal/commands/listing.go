package commands

import (
	"encoding/json"
	"errors"
	"iter"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

// defaultListLimit is the default of --limit for lists whose rows carry payloads.
const defaultListLimit = 100

// brokerResult is a result of the SDK that has kept the broker's JSON.
type brokerResult interface{ JSON() json.RawMessage }

// rowCount is a flag whose error says which values are allowed, unlike that of pflag's uint.
type rowCount uint

func (c *rowCount) Set(text string) error {
	count, err := strconv.ParseUint(text, 0, strconv.IntSize)
	if err != nil {
		return errors.New("it must be a whole number, 0 or more")
	}
	*c = rowCount(count)
	return nil
}

func (c *rowCount) String() string { return strconv.FormatUint(uint64(*c), 10) }
func (*rowCount) Type() string     { return "uint" }

// listWindow holds --limit and --offset. The zero value selects all rows.
type listWindow struct{ limit, offset uint }

func (w *listWindow) add(cmd *cobra.Command, limit uint) {
	w.limit = limit
	cmd.Flags().Var((*rowCount)(&w.limit), "limit", "most rows to print; 0 prints all")
	cmd.Flags().Var((*rowCount)(&w.offset), "offset", "rows to skip")
}

// printList prints the rows of a list that the window selects, and says so if more follow.
func printList[T brokerResult](a *app, list iter.Seq2[T, error], window listWindow, columns ...output.Column) error {
	progress := a.out.Progress("rows read")
	defer progress.Stop()
	out := a.out.List(columns...)
	var seen uint
	for row, err := range list {
		if err != nil {
			return out.Fail(err)
		}
		progress.Add(1)
		if seen++; seen <= window.offset {
			continue
		} else if window.limit > 0 && seen-window.offset > window.limit {
			err := out.Close()
			a.out.Notef("More rows follow; use --offset %d for the next ones, or --limit 0 for all.", window.offset+window.limit)
			return err
		}
		if err := out.Add(row.JSON()); err != nil {
			return err
		}
	}
	return out.Close()
}

// visited yields the list after visit has seen, and perhaps changed, each of its rows.
func visited[T any](list iter.Seq2[T, error], visit func(row *T)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for row, err := range list {
			if err == nil {
				visit(&row)
			}
			if !yield(row, err) {
				return
			}
		}
	}
}

// withMember sets a member of a JSON object that is not empty. A new member comes first.
func withMember(object json.RawMessage, name string, value any) json.RawMessage {
	if old := gjson.GetBytes(object, name); old.Exists() {
		text, _ := json.Marshal(value) // strings and decoded JSON always encode
		return slices.Concat(object[:old.Index], text, object[old.Index+len(old.Raw):])
	}
	member, _ := json.Marshal(map[string]any{name: value})
	return slices.Concat(member[:len(member)-1], []byte(","), object[1:])
}

// warnIfAny prints a warning, unless it repeats the last one: the broker puts some into both a header
// and the body, and others into every response.
func (a *app) warnIfAny(warning string) {
	if warning != "" && a.lastWarning.Swap(warning) != warning {
		a.out.Warnf("warning: %s", warning)
	}
}

// matching yields the elements of an array whose members have the wanted values. An empty
// value matches all.
func matching(array output.Value, wanted map[string]string) iter.Seq2[client.Original, error] {
	return func(yield func(client.Original, error) bool) {
		for _, row := range array.ForEach {
			matches := true
			for member, value := range wanted {
				matches = matches && (value == "" || row.Get(member).Str == value)
			}
			if matches && !yield(client.Original{Raw: json.RawMessage(row.Raw)}, nil) {
				return
			}
		}
	}
}
