package commands

import (
	"encoding/json"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/services/queenctl/internal/input"
	"github.com/queenmq/queen/services/queenctl/internal/load"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

func newPush(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "push QUEUE",
		Short: "Push messages from standard input, a file or --data",
		Long: `Push a message for each line of JSON Lines, each item of a JSON array, or each
row of CSV with a header. A row becomes an object of strings. A single line such as
[1,2] is one payload, unless it holds objects or its file is named .json. To choose,
use --format jsonl or --format array. A record has at most 64 MiB.

CSV may have commas, semicolons, tabs, bars or a sep= line. One column needs the
extension .csv or --format csv. A row that repeats the header is a bad record, and rows
of only delimiters are left out and counted. Quote a field of either to push it. A first
line that looks like values, a partition's name with white space at an end, and lines of
export or pop get a warning, which --dry-run shows before anything is stored.

--wrapped also takes the lines of export, pop, peek, tail and dlq list. A record with an
unknown member is a bad record.

` + loadHelp,
		Example: `  queenctl push orders --data '{"id":1}'
  queenctl push orders -f orders.csv --partition-key customer --json-columns cents
  queenctl push emails -f emails.jsonl --unordered
  queenctl push reminders --data '{"cart":7}' --delay 30m
  tail -f events.jsonl | queenctl push events --header source=web`,
	}
	flags := addLoadFlags(cmd)
	f, mapping := cmd.Flags(), &flags.options.Mapping
	data := f.StringArray("data", nil, "a `JSON` payload instead of the input; may be repeated")
	traceID := f.String("trace-id", "", "`id` to store in the header "+load.TraceIDHeader+" of every message")
	f.StringVar(&mapping.Partition, "partition", "", "`name` of the partition for records that name none (default Default)")
	f.StringVar(&mapping.PartitionKey, "partition-key", "", "`path` of the field or column that names the partition, such as user.id")
	f.BoolVar((*bool)(&mapping.Unordered), "unordered", false, "push the messages without order, so that none waits for another")
	f.StringVar(&mapping.TransactionID, "transaction-id", "", "`id` of the first message; the others get ID-2, ID-3 and so on")
	f.BoolVar(&mapping.Wrapped, "wrapped", false, "each record has data, and may have partition, ordered, transactionId, headers, and delayMs or deliverAt")
	timeflag.DurationVar(f, &mapping.Delay, "delay", 0, "deliver each message after this long, such as 90s or 2d")
	deliverAt := f.String("deliver-at", "", "deliver the messages at this `time`: RFC 3339, a date, Unix seconds or \"in 5m\"")
	cmd.MarkFlagsMutuallyExclusive("delay", "deliver-at")
	f.StringVar(&flags.delimiter, "delimiter", "", "`character` between the fields of CSV, or tab (default: detected)")
	f.StringSliceVar(&flags.jsonColumns, "json-columns", nil, "`columns` of CSV to read as JSON, such as numbers, instead of strings")

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if f.Changed("deliver-at") {
			var err error
			if mapping.DeliverAt, err = a.parseDeliverAt(*deliverAt); err != nil {
				return err
			}
		}
		if *traceID != "" {
			flags.headers = append(flags.headers, load.TraceIDHeader+"="+*traceID)
		}
		if len(*data) == 0 {
			return a.loadFile(cmd.Context(), args[0], flags)
		}
		for _, name := range []string{"file", "format", "encoding", "delimiter", "json-columns", "start-line", "skip", "restart"} {
			if f.Changed(name) {
				return usagef("--data and --%s exclude each other", name)
			}
		}
		next, err := dataRecords(*data)
		if err != nil {
			return err
		}
		progress := a.out.Progress(loadProgressLabel)
		defer progress.Stop()
		_, err = a.load(cmd.Context(), args[0], flags, next, progress)
		return err
	}
	return cmd
}

func (a *app) parseDeliverAt(text string) (time.Time, error) {
	now := time.Now()
	at, err := timeflag.Parse(text, now)
	if err != nil {
		return at, usagef("--deliver-at: %w", err)
	}
	if at.Before(now) {
		if _, err := timeflag.ParseDuration(text); err == nil {
			return at, usagef("--deliver-at %s means so long ago; for a delay, use --delay %[1]s", text)
		}
		a.warnIfAny("--deliver-at is in the past, so the messages are delivered at once")
	}
	return at, nil
}

func newImport(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import QUEUE",
		Short: "Push the messages that export wrote",
		Long: `Push the messages that export wrote, with their partitions, order, transaction ids,
headers and payloads. Unordered ones stay so. They get new offsets and creation times.
A message whose id the partition received within its dedup window is a duplicate.
Exported messages that share an id are all stored: if the queue has a dedup window,
the later ones get the id ID#OFFSET. Import the parts of one export together, so that
they are told apart.

` + loadHelp,
		Example: `  queenctl import orders -f orders.jsonl
  queenctl export orders | queenctl import orders-copy`,
	}
	flags := addLoadFlags(cmd)
	flags.options.Wrapped = true
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return a.loadFile(cmd.Context(), args[0], flags) }
	return cmd
}

// dataRecords checks the values of --data, and returns them as the records of an input.
func dataRecords(values []string) (func() (input.Record, error), error) {
	for _, value := range values {
		if err := json.Unmarshal([]byte(value), new(json.RawMessage)); err != nil {
			return nil, usagef(`--data %.40q is not valid JSON: %w; a text needs double quotes, as in '"hello"'`, value, err)
		} else if !utf8.ValidString(value) {
			return nil, usagef("--data %.40q is not valid UTF-8", value)
		}
	}
	var read int
	return func() (input.Record, error) {
		if read == len(values) {
			return input.Record{}, io.EOF
		}
		read++
		return input.Record{Line: read, Data: json.RawMessage(strings.TrimSpace(values[read-1]))}, nil
	}, nil
}
