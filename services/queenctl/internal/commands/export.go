package commands

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

func newExport(a *app) *cobra.Command {
	var (
		file, partition string
		from            timeflag.Time
	)
	cmd := &cobra.Command{
		Use:   "export QUEUE",
		Short: "Write the messages of a queue as JSON Lines",
		Long: `Write the stored messages of a queue as JSON Lines, for "import". Each line has
queue, partition, transactionId, offset, createdAt, data, headers if there are
any, and "ordered": false for an unordered message. Each partition is in order.
Payloads keep their bytes, except that line breaks between their tokens become spaces.

export consumes nothing, and ends after the messages that were stored when it
began. A file appears only when it is complete. If the queue's delayedProcessing
still hides messages, the others are written and the exit code is 2. Consumer
groups, dead letters and timers are not exported. "queue export" writes the options.`,
		Example: `  queenctl export orders -f orders.jsonl
  queenctl export orders --from "1d ago" | gzip > orders.jsonl.gz`,
		RunE: func(cmd *cobra.Command, args []string) error {
			read := client.ReadOptions{Partition: partition, From: from.Time}
			switch format := a.out.Format(); {
			case file == "":
				return usagef("-f is empty; name a file, or - for standard output")
			case file != "-":
				return a.exportFile(cmd.Context(), args[0], read, file)
			case cmd.Flags().Changed("output") && format != output.JSON && format != output.NDJSON:
				return usagef("export writes JSON Lines, not %s; peek has the other formats", format)
			}
			_, err := a.export(cmd.Context(), args[0], read, a.stdout, a.stdoutTerminal)
			return err
		},
	}
	f := cmd.Flags()
	f.StringVarP(&file, "file", "f", "-", "`file` to write or replace, or - for standard output")
	f.StringVar(&partition, "partition", "", "export only this partition")
	f.Var(&from, "from", "export only messages from this time on: "+timeflag.Forms)
	return cmd
}

// export writes the messages to w, or through the printer if w is a terminal.
func (a *app) export(ctx context.Context, queue string, read client.ReadOptions, w io.Writer, terminal bool) (n int, err error) {
	progress := a.out.Progress("messages exported")
	defer progress.Stop()
	buffered := bufio.NewWriterSize(w, 64<<10)
	var line bytes.Buffer
	for record, readErr := range a.client.Read(ctx, queue, read) {
		switch err = readErr; {
		case err != nil:
		case terminal:
			err = a.out.Line(lineOfRecord(record))
		default:
			encodeExportLine(&line, record)
			_, err = buffered.Write(line.Bytes())
		}
		if err != nil {
			break
		}
		n++
		progress.Add(1)
	}
	if flushErr := buffered.Flush(); flushErr != nil {
		return n, fmt.Errorf("write the messages: %w", flushErr)
	}
	return n, a.explainNotFound(ctx, client.Scope{Queue: queue}, err)
}

// encodeExportLine replaces the contents of line. It appends the payload itself, because
// encoding/json would reformat it.
func encodeExportLine(line *bytes.Buffer, record *client.Record) {
	members := lineOfRecord(record)
	members.Data = nil
	line.Reset()
	encoder := json.NewEncoder(line)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(members) // strings, a number and a time that was decoded from JSON
	line.Truncate(line.Len() - len("}\n"))
	line.WriteString(`,"data":`)
	for _, c := range record.Data {
		// JSON has raw line breaks only between tokens.
		if c == '\n' || c == '\r' {
			c = ' '
		}
		line.WriteByte(c)
	}
	line.WriteString("}\n")
}

func (a *app) exportFile(ctx context.Context, queue string, read client.ReadOptions, name string) error {
	path := name
	if target, err := filepath.EvalSymlinks(name); err == nil {
		path = target
	}
	existing, err := os.Stat(path)
	if err == nil && !existing.Mode().IsRegular() {
		return usagef("%q is not a regular file; name one, or leave out -f to write to standard output", name)
	}
	temporary, err := os.CreateTemp(filepath.Dir(path), ".queenctl-export-*")
	if err != nil {
		return fmt.Errorf("create %q: %w", name, err)
	}
	defer func() { _, _ = temporary.Close(), os.Remove(temporary.Name()) }() // both fail after a success

	n, incomplete := a.export(ctx, queue, read, temporary, false)
	if incomplete != nil && !errors.Is(incomplete, client.ErrDelayed) {
		return fmt.Errorf("%q was not written: %w", name, incomplete)
	}
	if existing != nil {
		err = temporary.Chmod(existing.Mode().Perm())
	}
	if err = errors.Join(err, temporary.Sync(), temporary.Close()); err == nil {
		err = os.Rename(temporary.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("write %q: %w", name, err)
	}
	summary := map[string]any{"queue": queue, "file": name, "exported": n}
	return errors.Join(a.out.Summary(summary, "exported=%d", n), incomplete)
}
