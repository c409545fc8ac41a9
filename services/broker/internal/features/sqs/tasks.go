package sqs

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wakeup"
)

const (
	maxTaskRate    = 500
	maxListedTasks = 10
	taskPollEvery  = time.Second
	// stepTimeout ends a step while its messages are still hidden.
	stepTimeout = 20 * time.Second
	taskRunning = "RUNNING"
)

// StartMove starts a task that moves the messages of a dead-letter queue, and returns its handle.
func (s *Service) StartMove(ctx context.Context, call *entry.Call, req MoveRequest) (handle string, err error) {
	source, err := s.openARN(ctx, call, entry.Replay, "SourceArn", req.SourceARN)
	if err == nil {
		err = s.checkMove(ctx, call, source, req)
	}
	if err != nil {
		return "", err
	}
	var id *uuid.UUID
	err = s.manage(ctx, "start move task", func(ctx context.Context) (err error) {
		id, err = s.database().SQSStartTask(ctx, source, nameInARN(req.DestinationARN), req.MaxPerSecond)
		return err
	})
	switch {
	case changed(err):
		return "", noResource("SourceArn")
	case err != nil:
		return "", err
	case id == nil:
		return "", InvalidParameterValue.Errorf("A move task is already running for this source queue, and only one is allowed.")
	}
	wakeup.Send(s.taskStarted)
	return id.String(), nil
}

func (s *Service) checkMove(ctx context.Context, call *entry.Call, source *StoredQueue, req MoveRequest) error {
	if req.DestinationARN == "" && call.Queues != nil {
		return entry.OutsideQueues("needs a DestinationArn, because the messages may have come from any queue")
	}
	switch users, _, err := s.list(ctx, &entry.Caller{Tenant: call.Tenant}, "", source.Name, Page{MaxResults: new(1)}); {
	case err != nil:
		return err
	case len(users) == 0:
		return InvalidParameterValue.Errorf("The source queue must be the dead-letter queue of another queue.")
	}
	if req.DestinationARN != "" {
		switch target, err := s.openARN(ctx, call, entry.Replay, "DestinationArn", req.DestinationARN); {
		case err != nil:
			return err
		case target.FIFO != source.FIFO || target.ID == source.ID:
			return InvalidParameterValue.Errorf("The destination must be another queue of the same type as the source.")
		}
	}
	return checkRange("MaxNumberOfMessagesPerSecond", req.MaxPerSecond, 1, maxTaskRate)
}

// openARN is like open for a parameter that holds an ARN.
func (s *Service) openARN(ctx context.Context, call *entry.Call, op *entry.Operation, parameter, arn string) (*StoredQueue, error) {
	name := nameInARN(arn)
	switch {
	case arn == "":
		return nil, cmp.Or(call.Enter(op), Missing(parameter))
	case name == "":
		return nil, cmp.Or(call.Enter(op), InvalidParameterValue.Errorf("Value %.200q for parameter %s is invalid: it must have the form %s.", arn, parameter, s.arn("<queue>")))
	}
	stored, err := s.open(ctx, call, op, name)
	if errors.Is(err, errNoQueue) {
		return nil, noResource(parameter)
	}
	return stored, err
}

func noResource(parameter string) error {
	return ResourceNotFound.Errorf("The queue that the parameter %s names does not exist.", parameter)
}

// CancelMove stops a running task, and returns how many messages it has moved so far.
func (s *Service) CancelMove(ctx context.Context, call *entry.Call, handle string) (int64, error) {
	if err := call.Enter(entry.Replay); err != nil || handle == "" {
		return 0, cmp.Or(err, Missing("TaskHandle"))
	}
	var moved *int64
	if id, err := uuid.Parse(handle); err == nil {
		if err := call.CheckIDs(ctx, id); err != nil {
			return 0, err
		}
		if err := s.manage(ctx, "cancel move task", func(ctx context.Context) (err error) {
			moved, err = s.database().SQSCancelTask(ctx, call.Tenant, id)
			return err
		}); err != nil {
			return 0, err
		}
	}
	if moved == nil {
		return 0, ResourceNotFound.Errorf("No running move task has the handle %.100q.", handle)
	}
	return *moved, nil
}

// MoveTasks returns the last tasks of a dead-letter queue, newest first.
func (s *Service) MoveTasks(ctx context.Context, call *entry.Call, sourceARN string, maxResults *int) (tasks []MoveTask, err error) {
	source, err := s.openARN(ctx, call, entry.Read, "SourceArn", sourceARN)
	if err = cmp.Or(err, checkRange("MaxResults", maxResults, 1, maxListedTasks)); err != nil {
		return nil, err
	}
	var stored []StoredTask
	err = s.manage(ctx, "list move tasks", func(ctx context.Context) (err error) {
		stored, err = s.database().SQSTasks(ctx, source)
		return err
	})
	for _, t := range stored[:min(len(stored), valueOr(maxResults, 1))] {
		task := MoveTask{
			MoveRequest: MoveRequest{SourceARN: s.arn(t.Source), MaxPerSecond: t.Rate},
			Status:      t.Status, Moved: t.Moved, ToMove: t.ToMove, FailureReason: t.Failure, StartedMillis: t.StartedAt.UnixMilli(),
		}
		if t.Destination != "" {
			task.DestinationARN = s.arn(t.Destination)
		}
		if t.Status == taskRunning {
			task.Handle, task.FailureReason = t.ID.String(), ""
		}
		tasks = append(tasks, task)
	}
	return tasks, err
}

// runTask does one step of any task that is due, or waits for one. After an error the step does not end, so the
// task goes on when its messages are visible again.
func (s *Service) runTask(ctx context.Context) (err error) {
	var task *StoredTask
	if !s.Modes.PushMaintenance() && !s.Modes.PopMaintenance() {
		if task, err = s.database().SQSBeginStep(s.Admission.Admitting(ctx, limits.ClassBackground)); err != nil && !dbcall.Outage(err) {
			return err
		}
	}
	if task == nil {
		sleep(ctx, s.taskStarted, taskPollEvery)
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout) // a broker that stops finishes its step
	defer cancel()
	err = s.withQueue(ctx, task.Tenant, task.Source, func(q *queue) error { return q.step(ctx, task) })
	if errors.Is(err, errNoQueue) || sqlcall.Suspended(err) {
		return nil
	}
	return err
}

// step moves as many messages as the task's rate allows in a second.
func (q *queue) step(ctx context.Context, task *StoredTask) error {
	began, more := time.Now(), task.Status == taskRunning
	for left := valueOr(task.Rate, maxTaskRate); more && left > 0 && time.Since(began) < time.Second; {
		var hidden ReceiveResult
		err := q.inSlot(ctx, "move", func(ctx context.Context) (err error) {
			hidden, err = q.database().SQSReceive(ctx, q.StoredQueue, ReceiveCall{
				Requests: []Claim{{Count: 1}}, MaxMoves: min(left, maxMove), MoveBefore: &task.StartedAt,
			})
			return err
		})
		mv := &move{queue: q, task: task}
		if err == nil {
			err = mv.run(ctx, hidden.ToMove)
		}
		if err != nil {
			return err
		}
		task.Failure, left = cmp.Or(task.Failure, mv.failure), left-len(hidden.ToMove)
		more = len(hidden.ToMove) > 0 && (task.Destination == "" || task.Failure != failureNoTarget)
	}
	var pause time.Duration
	if task.Rate != nil {
		pause = time.Second - time.Since(began)
	}
	return q.database().SQSEndStep(q.Admission.Admitting(ctx, limits.ClassBackground), task, more, pause)
}
