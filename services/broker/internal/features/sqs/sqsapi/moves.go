package sqsapi

import "github.com/queenmq/queen/services/broker/internal/features/sqs"

func startMove(x *exchange) (any, error) {
	handle, err := x.Engine.StartMove(x.ctx, x.call, sqs.MoveRequest{
		SourceARN: x.in.SourceArn, DestinationARN: x.in.DestinationArn, MaxPerSecond: x.in.MaxNumberOfMessagesPerSecond,
	})
	return struct{ TaskHandle string }{handle}, err
}

func cancelMove(x *exchange) (any, error) {
	moved, err := x.Engine.CancelMove(x.ctx, x.call, x.in.TaskHandle)
	return struct{ ApproximateNumberOfMessagesMoved int64 }{moved}, err
}

type moveTask struct {
	TaskHandle                        string `json:",omitzero" xml:",omitempty"`
	Status                            string
	SourceArn                         string
	DestinationArn                    string `json:",omitzero" xml:",omitempty"`
	MaxNumberOfMessagesPerSecond      *int   `json:",omitzero" xml:",omitempty"`
	ApproximateNumberOfMessagesMoved  int64
	ApproximateNumberOfMessagesToMove int64
	FailureReason                     string `json:",omitzero" xml:",omitempty"`
	StartedTimestamp                  int64
}

func listMoves(x *exchange) (any, error) {
	tasks, err := x.Engine.MoveTasks(x.ctx, x.call, x.in.SourceArn, x.in.MaxResults)
	return struct {
		Results []moveTask `json:",omitempty" xml:"ListMessageMoveTasksResultEntry"`
	}{convert(tasks, func(t sqs.MoveTask) moveTask {
		return moveTask{
			TaskHandle: t.Handle, Status: t.Status, FailureReason: t.FailureReason, StartedTimestamp: t.StartedMillis,
			SourceArn: t.SourceARN, DestinationArn: t.DestinationARN, MaxNumberOfMessagesPerSecond: t.MaxPerSecond,
			ApproximateNumberOfMessagesMoved: t.Moved, ApproximateNumberOfMessagesToMove: t.ToMove,
		}
	})}, err
}
