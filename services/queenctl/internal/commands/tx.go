package commands

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
)

func newTx(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tx -f FILE",
		Short: "Commit pushes, acks, keys and timers together",
		Long: `Commit pushes, acks, keys and timers together or not at all. The file holds the body of
POST /api/v1/transaction. The exit code is 1 if the transaction is rolled back. It is 0, with
a warning, if the reason is a duplicate message, as when a committed file is sent again.

--dry-run checks the outline of the file and counts its operations. It does not ask the broker.`,
		Example: `  queenctl tx -f transfer.json --dry-run
  echo '{"operations":[{"type":"push","items":[{"queue":"orders","payload":1}]}]}' | queenctl tx -f -`,
	}
	file := cmd.Flags().StringP("file", "f", "", "`file` with the transaction, or - for standard input")
	dryRun := cmd.Flags().Bool("dry-run", false, "count the operations and send nothing")
	_ = cmd.MarkFlagRequired("file") // fails only for an unknown flag
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		body, err := a.readJSONValue(*file)
		if err != nil {
			return err
		}
		counts, err := countTransaction(body)
		if err != nil {
			return err
		}
		if *dryRun {
			return a.out.Result(body, "would commit %s", counts)
		}
		var response json.RawMessage
		request := client.Request{Method: http.MethodPost, Path: "/api/v1/transaction", Body: body}
		if err := a.client.DoOnce(cmd.Context(), request, &response); err != nil {
			return err
		}
		if gjson.GetBytes(response, "success").Bool() {
			return a.out.Result(response, "committed %s", counts)
		}
		return a.printRollback(response)
	}
	return cmd
}

// printRollback prints the response to a transaction that was rolled back, and returns its error, if any.
func (a *app) printRollback(response json.RawMessage) error {
	if !a.out.Tabular() {
		if err := a.out.Object(response); err != nil {
			return err
		}
	}
	reason := gjson.GetBytes(response, "reason").Str
	err := fmt.Errorf("nothing was committed (%s): %s", reason, gjson.GetBytes(response, "error").Str)
	switch reason {
	case "duplicate":
		a.warnIfAny(err.Error())
		return nil
	case "db_error", "misaligned":
		return err
	}
	return withExit(exitUsage, err)
}

// countTransaction checks the outline of a transaction and describes its size. The broker only warns
// about an unknown member, and would commit the rest without it.
func countTransaction(body json.RawMessage) (string, error) {
	var lists map[string][]json.RawMessage
	if json.Unmarshal(body, &lists) != nil {
		return "", usagef(`a transaction is an object with the arrays "operations", "kv", "timers" and "requiredLeases"`)
	}
	var pushes, acks, keys, timers int
	for name, list := range lists {
		switch strings.ToLower(strings.NewReplacer("_", "", "-", "").Replace(name)) {
		case "requiredleases":
		case "kv":
			keys += len(list)
		case "timers":
			timers += len(list)
		case "operations":
			for i, raw := range list {
				var op struct {
					Type  string
					Items []json.RawMessage
				}
				switch err := json.Unmarshal(raw, &op); {
				case err == nil && strings.EqualFold(op.Type, "ack"):
					acks++
				case err != nil || !strings.EqualFold(op.Type, "push"):
					return "", usagef(`operation %d is neither an ack nor a push: "type" must be "ack" or "push", and "items" an array`, i)
				case op.Items == nil:
					pushes++
				default:
					pushes += len(op.Items)
				}
			}
		default:
			return "", usagef(`unknown member %q; a transaction has "operations", "kv", "timers" and "requiredLeases"`, name)
		}
	}
	if pushes+acks+keys+timers == 0 {
		return "", usagef("the transaction has no operation")
	}
	return fmt.Sprintf("pushes=%d acks=%d keys=%d timers=%d", pushes, acks, keys, timers), nil
}
