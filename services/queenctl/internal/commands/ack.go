package commands

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/input"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

const (
	// ackBatchSize is the number of acks in one request.
	ackBatchSize = 1000
	// defaultExtensionSeconds is the broker's default too.
	defaultExtensionSeconds = 60
)

func newAck(a *app) *cobra.Command {
	var (
		ack    client.Ack
		failed bool
		batch  string
	)
	cmd := &cobra.Command{
		Use:   "ack [TRANSACTION_ID]",
		Short: "Acknowledge popped messages",
		Long: `Acknowledge one message, or with --batch the lines that pop printed. An ack also
completes the earlier messages of its partition.

With --failed, the first message of each partition uses a retry, and it and the
later ones are delivered again. A message that the ack of a later one has already
passed becomes a dead letter. The exit code is 1 if the broker rejects an ack, for
example because the lease has expired.`,
		Example: `  queenctl pop orders --cg billing -n 10 | tee done.jsonl | queenctl ack --batch -
  queenctl ack order-7 --partition-id "$PARTITION_ID" --lease-id "$LEASE_ID" --cg billing
  queenctl ack --batch batch.jsonl --failed --error "the card was declined"`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case (batch != "") == (len(args) == 1):
				return usagef("name either a transaction id, or the lines of pop with --batch")
			case batch == "" && ack.PartitionID == "":
				return usagef("--partition-id is required; it is the partitionId that pop printed")
			case ack.Error != "" && !failed:
				return usagef("--error is the reason of a failure, so it needs --failed")
			case failed:
				ack.Status = client.AckFailed
			}
			s := &ackSender{app: a, returned: map[[3]string]bool{}}
			if a.out.Structured() || !a.out.Tabular() && !a.flags.output.Quiet {
				s.list = a.out.List()
			}
			if batch != "" {
				return s.finish(s.sendFile(cmd.Context(), batch, ack))
			}
			ack.TransactionID = args[0]
			s.pending = []client.Ack{ack}
			return s.finish(s.flush(cmd.Context()))
		},
	}
	f := cmd.Flags()
	f.StringVar(&ack.PartitionID, "partition-id", "", "partitionId of the message")
	f.StringVar(&ack.LeaseID, "lease-id", "", "leaseId of the message; without it, the lease is not checked")
	f.StringVar(&ack.Group, "cg", "", "consumer `group` of the pop (default: that of each line, or the default group)")
	f.BoolVar(&failed, "failed", false, "report a failure instead of completing")
	f.StringVar(&ack.Error, "error", "", "`reason` of the failure")
	f.StringVar(&batch, "batch", "", "`file` with the lines of pop, or - for standard input")
	cmd.MarkFlagsMutuallyExclusive("batch", "partition-id")
	return cmd
}

// ackSender sends acks in batches of one group, and reports their results.
type ackSender struct {
	app *app
	// list receives the results, unless only their counts are printed.
	list    *output.List
	pending []client.Ack
	// returned holds the leases that a failure has ended, whose other messages are delivered again.
	returned              map[[3]string]bool
	acked, rejected, dead int
}

// sendFile acknowledges the lines of a file. flags holds what the command line says about all of them.
func (s *ackSender) sendFile(ctx context.Context, name string, flags client.Ack) error {
	file, err := input.Open(name, s.app.stdin)
	if err != nil {
		return err
	}
	defer file.Close()
	for records := input.NewReader(file, input.Options{}); ; {
		record, err := records.Next()
		if errors.Is(err, io.EOF) {
			return s.flush(ctx)
		}
		var ack client.Ack
		if err == nil {
			ack, err = ackOfLine(record, flags)
		}
		if _, bad := errors.AsType[*input.LineError](err); bad {
			return usagef("%w; %d acks were sent before it", err, s.acked+s.rejected)
		}
		if err == nil {
			err = s.add(ctx, ack)
		}
		if err != nil {
			return err
		}
	}
}

func ackOfLine(record input.Record, flags client.Ack) (client.Ack, error) {
	var ack client.Ack
	var err error
	switch {
	case json.Unmarshal(record.Data, &ack) != nil || ack.PartitionID == "" || ack.TransactionID == "":
		err = errors.New("expected a line of pop, which is an object with the strings partitionId and transactionId")
	case flags.Group != "" && cmp.Or(ack.Group, flags.Group) != flags.Group:
		err = fmt.Errorf("the message was popped by group %q, but --cg is %q", ack.Group, flags.Group)
	case flags.LeaseID != "" && cmp.Or(ack.LeaseID, flags.LeaseID) != flags.LeaseID:
		err = fmt.Errorf("the message has the lease %q, but --lease-id is %q", ack.LeaseID, flags.LeaseID)
	}
	if err != nil {
		return ack, &input.LineError{Line: record.Line, Err: err}
	}
	ack.Group, ack.LeaseID = cmp.Or(ack.Group, flags.Group), cmp.Or(ack.LeaseID, flags.LeaseID)
	ack.Status, ack.Error = cmp.Or(flags.Status, ack.Status), cmp.Or(flags.Error, ack.Error)
	return ack, nil
}

func (s *ackSender) add(ctx context.Context, ack client.Ack) error {
	if len(s.pending) == ackBatchSize || len(s.pending) > 0 && s.pending[0].Group != ack.Group {
		if err := s.flush(ctx); err != nil {
			return err
		}
	}
	s.pending = append(s.pending, ack)
	return nil
}

func leaseOf(ack client.Ack) [3]string { return [3]string{ack.Group, ack.PartitionID, ack.LeaseID} }

func asksAgain(ack client.Ack) bool {
	return ack.Status == client.AckFailed || ack.Status == client.AckRetry
}

func tookEffect(r client.AckResult) bool { return r.Success && (r.Applied == nil || *r.Applied) }

func (s *ackSender) flush(ctx context.Context) error {
	acks := s.pending
	results, err := s.app.client.Ack(ctx, acks...)
	if s.pending = nil; results == nil {
		return err
	}
	for i, r := range results {
		if tookEffect(r) && r.LeaseReleased && cmp.Or(acks[i].Status, client.AckCompleted) != client.AckCompleted {
			s.returned[leaseOf(acks[i])] = true
		}
	}
	for i, r := range results {
		if r.DeadLettered {
			s.dead++
		}
		switch {
		case tookEffect(r), asksAgain(acks[i]) && s.returned[leaseOf(acks[i])] && (r.Success || r.Code == client.AckCodeLeaseLost):
			s.acked++
		case !r.Success:
			s.rejected++
			s.app.out.Warnf("%v", &client.ItemError{TransactionID: r.TransactionID, Message: r.Error, Detail: r.Detail})
		default:
			s.rejected++
			s.app.out.Warnf("message %q: the ack had no effect, because the message is not leased or follows one that is not completed", r.TransactionID)
		}
		// The remaining acks are sent even if nobody reads their results.
		if s.list != nil {
			if err := s.list.Add(r); err != nil && !errors.Is(err, errOutputClosed) {
				return err
			}
		}
	}
	return nil
}

func (s *ackSender) finish(err error) error {
	if s.acked+s.rejected == 0 {
		return cmp.Or(err, errNothing)
	}
	if s.dead > 0 {
		s.app.out.Notef("%d of the messages became dead letters; see 'queenctl dlq list'.", s.dead)
	}
	if err == nil && s.rejected > 0 {
		err = usagef("the broker rejected %d of %d acks", s.rejected, s.acked+s.rejected)
	}
	if s.list != nil {
		return cmp.Or(err, s.list.Close())
	}
	return cmp.Or(err, s.app.out.Summary(nil, "acked=%d rejected=%d", s.acked, s.rejected))
}

func newLease(a *app) *cobra.Command {
	var seconds int32
	extend := &cobra.Command{
		Use:   "extend LEASE_ID",
		Short: "Extend the lease of popped messages",
		Long: `Make a lease last at least --seconds from now, on all its partitions. The exit code
is 1 if the lease has already ended.`,
		Example: `  queenctl lease extend "$(head -1 batch.jsonl | jq -r .leaseId)" --seconds 300`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if seconds < 1 {
				return usagef("--seconds is %d; it must be at least 1", seconds)
			}
			response, err := a.call(cmd.Context(), client.Request{
				Method: http.MethodPost, Path: client.Path("/api/v1/lease/%s/extend", args[0]),
				Body: map[string]int32{"seconds": seconds}, Idempotent: true,
			})
			if err != nil {
				return err
			}
			if !gjson.GetBytes(response, "success").Bool() {
				return fmt.Errorf("extend %q: %w, or never existed", args[0], client.ErrLeaseLost)
			}
			return a.out.Result(response, "the lease lasts until %s", output.Time(gjson.GetBytes(response, "expiresAt")))
		},
	}
	extend.Flags().Int32Var(&seconds, "seconds", defaultExtensionSeconds, "length of the lease from now")
	cmd := &cobra.Command{Use: "lease", Short: "Manage the leases of popped messages", Example: extend.Example}
	cmd.AddCommand(extend)
	return cmd
}
