package commands

import (
	"context"
	"errors"
	"iter"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

var errUnorderedWithoutOffset = usagef("--unordered needs --offset; without one, the command covers ordered and unordered messages")

// addUnorderedOffset adds the flag that says which of a partition's two logs --offset belongs to.
func addUnorderedOffset(cmd *cobra.Command, unordered *client.Unordered) {
	cmd.Flags().BoolVar((*bool)(unordered), "unordered", false, "--offset is that of an unordered message; needed if the partition also has ordered ones")
}

// partitionColumn shows the name at path, and marks a row of unordered messages, because the name can occur twice.
func partitionColumn(header, path string) output.Column {
	return output.Column{Header: header, Format: func(row output.Value) string {
		name := output.Text(row.Get(path))
		if row.Get("ordered").Type == gjson.False {
			return name + " (unordered)"
		}
		return name
	}}
}

// partitionLog returns the unordered log of a partition, or else its ordered or only one.
func (a *app) partitionLog(ctx context.Context, scope client.Scope) (client.Partition, error) {
	if !scope.Unordered {
		return a.client.Partition(ctx, scope.Queue, scope.Partition)
	}
	return a.client.UnorderedPartition(ctx, scope.Queue, scope.Partition)
}

// explainMissingLog is explainNotFound for an error of partitionLog.
func (a *app) explainMissingLog(ctx context.Context, scope client.Scope, err error) error {
	if bool(scope.Unordered) && errors.Is(err, client.ErrNotFound) && a.checkNames(ctx, scope) == nil {
		return usagef("partition %q of queue %q has no unordered messages; leave out --unordered", scope.Partition, scope.Queue)
	}
	return a.explainNotFound(ctx, scope, err)
}

// hasSecondLog reports whether an ordered log has an unordered one beside it.
func (a *app) hasSecondLog(ctx context.Context, log client.Partition) (bool, error) {
	if log.Unordered {
		return false, nil
	}
	second, err := a.client.UnorderedPartition(ctx, log.Queue, log.Name)
	if errors.Is(err, client.ErrNotFound) {
		return false, nil
	}
	return bool(second.Unordered), err
}

// partitionMessages lists the messages of both logs of a partition, newest first.
func (a *app) partitionMessages(ctx context.Context, queue, name string) messageList {
	return func(yield func(client.StoredMessage, error) bool) {
		log, err := a.client.Partition(ctx, queue, name)
		both := false
		if err == nil {
			both, err = a.hasSecondLog(ctx, log)
		}
		switch list := a.client.PartitionMessages(ctx, queue, name); {
		case err != nil:
			yield(client.StoredMessage{}, err)
		case both:
			newestFirst(list, a.client.UnorderedPartitionMessages(ctx, queue, name))(yield)
		default:
			list(yield)
		}
	}
}

// newestFirst merges two lists that have that order.
func newestFirst(first, second messageList) messageList {
	return func(yield func(client.StoredMessage, error) bool) {
		next, stop := iter.Pull2(second)
		defer stop()
		other, otherErr, more := next()
		for m, err := range first {
			for ; more && (otherErr != nil || err == nil && other.CreatedAt.After(m.CreatedAt)); other, otherErr, more = next() {
				if !yield(other, otherErr) || otherErr != nil {
					return
				}
			}
			if !yield(m, err) || err != nil {
				return
			}
		}
		for more && yield(other, otherErr) {
			other, otherErr, more = next()
		}
	}
}
