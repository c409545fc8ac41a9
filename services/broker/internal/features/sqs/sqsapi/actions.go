package sqsapi

// handler calls the engine and returns the result of an action, or nil if the action has none.
type handler func(x *exchange) (result any, err error)

// action is a row of the table of actions.
type action struct {
	handle handler
	// sends is set if the action adds messages. Overload then throttles it.
	sends bool
	// waits is set if the action ends when its client disconnects. The others run to completion, because
	// the server cannot tell a client that has left from one that has closed only its sending half.
	waits bool
}

const actionSendBatch = "SendMessageBatch"

var actions = map[string]action{
	"CreateQueue":                {handle: createQueue},
	"GetQueueUrl":                {handle: getQueueURL},
	"ListQueues":                 {handle: listQueues},
	"ListDeadLetterSourceQueues": {handle: onQueue(listSourceQueues)},
	"DeleteQueue":                {handle: onQueue(deleteQueue)},
	"PurgeQueue":                 {handle: onQueue(purgeQueue)},
	"GetQueueAttributes":         {handle: onQueue(getAttributes)},
	"SetQueueAttributes":         {handle: onQueue(setAttributes)},
	"TagQueue":                   {handle: onQueue(tagQueue)},
	"UntagQueue":                 {handle: onQueue(untagQueue)},
	"ListQueueTags":              {handle: onQueue(listTags)},
	"AddPermission":              {handle: onQueue(addPermission)},
	"RemovePermission":           {handle: onQueue(removePermission)},

	"SendMessage":                  {handle: onQueue(send), sends: true},
	actionSendBatch:                {handle: onQueue(onBatch(sendBatch)), sends: true},
	"ReceiveMessage":               {handle: onQueue(receive), waits: true},
	"DeleteMessage":                {handle: onQueue(deleteMessage)},
	"DeleteMessageBatch":           {handle: onQueue(onBatch(deleteBatch))},
	"ChangeMessageVisibility":      {handle: onQueue(changeVisibility)},
	"ChangeMessageVisibilityBatch": {handle: onQueue(onBatch(changeVisibilityBatch))},

	"StartMessageMoveTask":  {handle: startMove},
	"CancelMessageMoveTask": {handle: cancelMove},
	"ListMessageMoveTasks":  {handle: listMoves},
}
