package commands

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/text/encoding/htmlindex"

	"github.com/queenmq/queen/services/queenctl/internal/input"
	"github.com/queenmq/queen/services/queenctl/internal/load"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

const (
	defaultPushBatch  = 100
	maxPushBatch      = 100_000
	defaultRetryFor   = 2 * time.Minute
	loadProgressLabel = "messages"
)

const loadHelp = `The command prints queued=N duplicate=N failed=N, and exits with 4 if the input is
empty. At a bad record it stops, with all records before it stored. Correct the
record and run the same command again: within the queue's dedup window, nothing is
stored twice. Later, use the --start-line that the error names. Another file is
another run, and is stored in full.`

// loadFlags holds the flags of push and import.
type loadFlags struct {
	options                           load.Options
	file, format, encoding, delimiter string
	headers, jsonColumns              []string
	restart                           bool
}

func addLoadFlags(cmd *cobra.Command) *loadFlags {
	flags, f := &loadFlags{}, cmd.Flags()
	f.StringVarP(&flags.file, "file", "f", input.Stdin, "`file` to read, or - for standard input")
	f.StringVar(&flags.format, "format", string(input.Detect), "`format` of the input: auto, jsonl, array or csv")
	f.StringVar(&flags.encoding, "encoding", "", "`name` of the input's encoding, such as windows-1252 (default: UTF-8, or UTF-16 with a byte order mark)")
	f.StringArrayVar(&flags.headers, "header", nil, "`name=value` to add to the headers of every message; may be repeated")
	f.IntVar(&flags.options.Batch, "batch", defaultPushBatch, "most messages in one request")
	f.IntVar(&flags.options.StartLine, "start-line", 1, "leave out the records that start before this line")
	f.IntVar(&flags.options.Skip, "skip", 0, "leave out the first so many records, as in an array on one line")
	timeflag.DurationVar(f, &flags.options.RetryFor, "retry-for", defaultRetryFor, "how long to wait for a broker that fails or a queue that fills after the first batch")
	f.BoolVar(&flags.restart, "restart", false, "store everything, even if an earlier run of this input stopped halfway")
	f.BoolVar(&flags.options.DryRun, "dry-run", false, "check the input and show its first message, but send nothing")
	completeFlag(cmd, "format", cobra.FixedCompletions([]string{"auto", "jsonl", "array", "csv"}, cobra.ShellCompDirectiveNoFileComp))
	return flags
}

func (f *loadFlags) inputOptions() (input.Options, error) {
	format, err := input.ParseFormat(f.format)
	if err != nil {
		return input.Options{}, usagef("--format: %w", err)
	}
	if format == input.Detect {
		format = input.FormatOf(f.file)
	}
	options := input.Options{Format: format, JSONColumns: f.jsonColumns}
	if f.encoding != "" {
		if options.Encoding, err = htmlindex.Get(f.encoding); err != nil {
			return options, usagef("--encoding %q is unknown; use a name such as windows-1252, shift_jis or utf-16le", f.encoding)
		}
	}
	switch {
	case f.delimiter == "":
	case f.delimiter == "tab" || f.delimiter == `\t`:
		options.Delimiter = '\t'
	case utf8.RuneCountInString(f.delimiter) != 1 || strings.ContainsAny(f.delimiter, "\"\r\n\uFFFD"):
		return options, usagef("--delimiter is %q; it must be tab, or one character other than a quote or a line end", f.delimiter)
	default:
		options.Delimiter, _ = utf8.DecodeRuneInString(f.delimiter)
	}
	return options, nil
}

func (f *loadFlags) loadOptions(queue string) (load.Options, error) {
	options := f.options
	switch {
	case options.Batch < 1 || options.Batch > maxPushBatch:
		return options, usagef("--batch is %d; it must be between 1 and %d", options.Batch, maxPushBatch)
	case options.StartLine < 1:
		return options, usagef("--start-line is %d; the first line is 1", options.StartLine)
	case options.Skip < 0:
		return options, usagef("--skip is %d; it must not be negative", options.Skip)
	}
	var err error
	options.Queue = queue
	options.Headers, err = parseHeaders(f.headers)
	return options, err
}

// loadFile pushes the records of the file that the flags name.
func (a *app) loadFile(ctx context.Context, queue string, flags *loadFlags) error {
	options, err := flags.inputOptions()
	if err != nil {
		return err
	}
	file, err := input.Open(flags.file, a.stdin)
	if err != nil {
		return withExit(exitUsage, err)
	}
	defer file.Close()
	if flags.file == input.Stdin && a.stdinTerminal {
		a.out.Notef("Type one JSON value per line, and end with Ctrl-D.")
	}
	progress := a.out.Progress(loadProgressLabel)
	defer progress.Stop()
	flags.options.Runs = &load.Runs{File: regularFile(flags.file), Restart: flags.restart}
	if cache, err := os.UserCacheDir(); err == nil {
		flags.options.Runs.Dir = filepath.Join(cache, "queenctl", "push")
	}
	options.Warnf = a.out.Warnf
	reader := input.NewReader(file, options)
	var records, arrays int
	stop, err := a.load(ctx, queue, flags, func() (input.Record, error) {
		record, err := reader.Next()
		if err == nil {
			if records++; record.Data[0] == '[' {
				arrays++
			}
		}
		return record, err
	}, progress)
	if stop != nil {
		return fmt.Errorf("%w; %s", err, continuation(stop, flags.options.DryRun))
	}
	// An empty pipe is usual in a script, but an empty file is more likely a failed export.
	if errors.Is(err, errNothing) && records == 0 && flags.file != input.Stdin {
		a.out.Warnf("%s has no records", flags.file)
	}
	if err == nil && records == 1 && arrays == 1 && options.Format == input.Detect {
		a.out.Notef("The array is one payload. For a message per item, use --format array.")
	}
	return err
}

// regularFile returns the absolute path of the input, or "" if it is a pipe or a terminal. Linux also
// tells the path of a file that the shell has redirected.
func regularFile(name string) string {
	if name == input.Stdin {
		name = os.Stdin.Name()
	}
	path, err := filepath.Abs(name)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if info, statErr := os.Stat(path); err != nil || statErr != nil || !info.Mode().IsRegular() {
		return ""
	}
	return path
}

// load pushes records and prints the counts. If it stops before their end, it also says where.
func (a *app) load(ctx context.Context, queue string, flags *loadFlags, next func() (input.Record, error), progress *output.Progress) (*load.StopError, error) {
	options, err := flags.loadOptions(queue)
	if err != nil {
		return nil, err
	}
	options.Progress, options.Warnf, options.Notef = progress.Add, a.out.Warnf, a.out.Notef
	counts, stop := load.Push(ctx, a.client, next, options)
	progress.Stop()
	switch {
	case stop == nil && counts.Queued+counts.Duplicate == 0:
		return nil, errNothing
	case !options.DryRun:
		err = a.out.Summary(counts, "queued=%d duplicate=%d failed=%d", counts.Queued, counts.Duplicate, counts.Failed)
	case stop == nil:
		err = a.out.Summary(map[string]any{"dryRun": true, "messages": counts.Queued}, "dry run: would push %s to %q", output.Counted(counts.Queued, "message"), queue)
	}
	if counts.Buffered > 0 {
		a.out.Notef("%d of the queued messages are in the broker's spool, and will be stored when its database is back.", counts.Buffered)
	}
	switch {
	case stop == nil:
		return nil, err
	case errors.Is(stop, input.ErrEncoding):
		return stop, usagef("%w; if it is in another encoding, save it as UTF-8 or name its --encoding, such as windows-1252", stop)
	case stop.BadInput:
		return stop, withExit(exitUsage, stop)
	}
	return stop, stop
}

// continuation says what was sent before a run stopped, and how to go on.
func continuation(stop *load.StopError, dryRun bool) string {
	sent := output.Counted(stop.Sent, "message")
	if dryRun {
		return fmt.Sprintf("a real run would send %s before it", sent)
	}
	if stop.Sent == 0 && (stop.BadInput || stop.Repeatable) {
		return "0 messages sent before it"
	}
	advice := sent + " sent before it. Run"
	if stop.BadInput {
		advice = sent + " sent before it. Correct it and run"
	}
	flag := fmt.Sprintf("--start-line %d", stop.StartLine)
	if stop.StartLine == 0 {
		flag = fmt.Sprintf("--skip %d", stop.Number-1)
	}
	if !stop.Repeatable {
		return advice + " the command again with " + flag
	}
	return advice + " the same command again to go on without duplicates; after the queue's dedup window, add " + flag
}
