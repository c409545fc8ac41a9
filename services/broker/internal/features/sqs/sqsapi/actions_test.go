package sqsapi

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/sqs"
)

const (
	account    = "http://localhost:9324/000000000000/"
	failedJSON = `"Failed":[{"Id":"y","SenderFault":true,"Code":"InvalidParameterValue","Message":"no"}]`
	failedXML  = `<BatchResultErrorEntry><Id>y</Id><SenderFault>true</SenderFault><Code>InvalidParameterValue</Code><Message>no</Message></BatchResultErrorEntry>`
)

var twoAttributes = map[string]sqs.Attribute{"a": {DataType: "String", StringValue: "x"}, "b": {DataType: "Binary", BinaryValue: []byte{1, 2}}}

// examples has the parameters of each action besides QueueUrl, the call that they cause, and its result.
var examples = map[string]struct {
	json, form        string
	called            []any
	wantJSON, wantXML string
}{
	"CreateQueue": {
		`"QueueName":"n","Attributes":{"A":"1","B":""},"tags":{"k":"v"}`,
		"QueueName=n&Attribute.1.Name=A&Attribute.1.Value=1&Attribute.2.Name=B&Tag.1.Key=k&Tag.1.Value=v",
		[]any{"CreateQueue", "n", map[string]string{"A": "1", "B": ""}, map[string]string{"k": "v"}},
		`"QueueUrl":"` + account + `n"`, "<QueueUrl>" + account + "n</QueueUrl>",
	},
	"GetQueueUrl": {
		`"QueueName":"n","QueueOwnerAWSAccountId":"1"`, "QueueName=n&QueueOwnerAWSAccountId=1", []any{"FindQueue", "n"},
		`"QueueUrl":"` + account + `n"`, "<QueueUrl>" + account + "n</QueueUrl>",
	},
	"ListQueues": {
		`"QueueNamePrefix":"p","MaxResults":2,"NextToken":"t"`, "QueueNamePrefix=p&MaxResults=2&NextToken=t",
		[]any{"ListQueues", "p", sqs.Page{MaxResults: new(2), NextToken: "t"}},
		`"QueueUrls":["` + account + `a","` + account + `b"],"NextToken":"next"`,
		"<QueueUrl>" + account + "a</QueueUrl><QueueUrl>" + account + "b</QueueUrl><NextToken>next</NextToken>",
	},
	"ListDeadLetterSourceQueues": {
		`"MaxResults":null`, "", []any{"ListSourceQueues", "q", sqs.Page{}},
		`"queueUrls":["` + account + `a"]`, "<QueueUrl>" + account + "a</QueueUrl>",
	},
	"DeleteQueue": {called: []any{"DeleteQueue", "q"}},
	"PurgeQueue":  {called: []any{"PurgeQueue", "q"}},
	"GetQueueAttributes": {
		`"AttributeNames":["A","B"]`, "AttributeName.10=B&AttributeName.2=A", []any{"Attributes", "q", []string{"A", "B"}},
		`"Attributes":{"A":"1","B":""}`, "<Attribute><Name>A</Name><Value>1</Value></Attribute><Attribute><Name>B</Name><Value></Value></Attribute>",
	},
	"SetQueueAttributes": {
		json: `"Attributes":{"A":"1"}`, form: "Attribute.Name=A&Attribute.Value=1", called: []any{"SetAttributes", "q", map[string]string{"A": "1"}},
	},
	"TagQueue":      {json: `"Tags":{"k":"v"}`, form: "Tag.Key=k&Tag.Value=v", called: []any{"Tag", "q", map[string]string{"k": "v"}}},
	"UntagQueue":    {json: `"TagKeys":["k"]`, form: "TagKey=k", called: []any{"Untag", "q", []string{"k"}}},
	"ListQueueTags": {"", "", []any{"Tags", "q"}, `"Tags":{"k":"v"}`, "<Tag><Key>k</Key><Value>v</Value></Tag>"},
	"AddPermission": {
		json: `"Label":"l","AWSAccountIds":["1"],"Actions":["*"]`, form: "Label=l&AWSAccountId.1=1&ActionName.1=*",
		called: []any{"AddPermission", "q", "l", []string{"1"}, []string{"*"}},
	},
	"RemovePermission": {json: `"Label":"l"`, form: "Label=l", called: []any{"RemovePermission", "q", "l"}},
	"SendMessage": {
		`"MessageBody":"a; é","DelaySeconds":0,"MessageGroupId":"g","MessageDeduplicationId":"",` +
			`"MessageAttributes":{"a":{"DataType":"String","StringValue":"x"},"b":{"DataType":"Binary","BinaryValue":"AQI="}},` +
			`"MessageSystemAttributes":{"T":{"DataType":"String"}}`,
		"MessageBody=a;+%C3%A9&DelaySeconds=0&MessageGroupId=g&MessageDeduplicationId=" +
			"&MessageAttribute.1.Name=a&MessageAttribute.1.Value.DataType=String&MessageAttribute.1.Value.StringValue=x" +
			"&MessageAttribute.2.Name=b&MessageAttribute.2.Value.DataType=Binary&MessageAttribute.2.Value.BinaryValue=AQI%3D" +
			"&MessageSystemAttribute.1.Name=T&MessageSystemAttribute.1.Value.DataType=String",
		[]any{"Send", "q", sqs.Outgoing{
			Body: "a; é", DelaySeconds: new(0), GroupID: new("g"), DeduplicationID: new(""),
			Attributes: twoAttributes, SystemAttributes: map[string]sqs.Attribute{"T": {DataType: "String"}},
		}},
		`"MessageId":"m","MD5OfMessageBody":"b","MD5OfMessageAttributes":"a","MD5OfMessageSystemAttributes":"s","SequenceNumber":"7"`,
		"<MessageId>m</MessageId><MD5OfMessageBody>b</MD5OfMessageBody><MD5OfMessageAttributes>a</MD5OfMessageAttributes>" +
			"<MD5OfMessageSystemAttributes>s</MD5OfMessageSystemAttributes><SequenceNumber>7</SequenceNumber>",
	},
	"SendMessageBatch": {
		`"Entries":[{"Id":"x","MessageBody":"1"},{"Id":"y","MessageAttributes":{"a":{}}}]`,
		"SendMessageBatchRequestEntry.1.Id=x&SendMessageBatchRequestEntry.1.MessageBody=1" +
			"&SendMessageBatchRequestEntry.2.Id=y&SendMessageBatchRequestEntry.2.MessageAttribute.1.Name=a",
		[]any{"SendBatch", "q", []sqs.Outgoing{{Body: "1"}, {Attributes: map[string]sqs.Attribute{"a": {}}}}},
		`"Successful":[{"Id":"x","MessageId":"m","MD5OfMessageBody":"b"}],` + failedJSON,
		"<SendMessageBatchResultEntry><Id>x</Id><MessageId>m</MessageId><MD5OfMessageBody>b</MD5OfMessageBody></SendMessageBatchResultEntry>" + failedXML,
	},
	"ReceiveMessage": {
		`"MaxNumberOfMessages":2,"VisibilityTimeout":3,"WaitTimeSeconds":0,"ReceiveRequestAttemptId":"i",` +
			`"AttributeNames":["A"],"MessageSystemAttributeNames":["B"],"MessageAttributeNames":["C"]`,
		"MaxNumberOfMessages=2&VisibilityTimeout=3&WaitTimeSeconds=0&ReceiveRequestAttemptId=i" +
			"&AttributeName.1=A&MessageSystemAttributeName.1=B&MessageAttributeName.1=C",
		[]any{"Receive", "q", sqs.ReceiveRequest{
			MaxMessages: new(2), VisibilityTimeout: new(3), WaitTimeSeconds: new(0), AttemptID: "i",
			SystemAttributeNames: []string{"A", "B"}, AttributeNames: []string{"C"},
		}},
		`"Messages":[{"MessageId":"m","ReceiptHandle":"h","MD5OfBody":"b","Body":"<a>&\r\n]]>","Attributes":{"A":"1"},"MD5OfMessageAttributes":"a",` +
			`"MessageAttributes":{"a":{"DataType":"String","StringValue":"x"},"b":{"DataType":"Binary","BinaryValue":"AQI="}}}]`,
		"<Message><MessageId>m</MessageId><ReceiptHandle>h</ReceiptHandle><MD5OfBody>b</MD5OfBody><Body>&lt;a&gt;&amp;&#xD;&#xA;]]&gt;</Body>" +
			"<Attribute><Name>A</Name><Value>1</Value></Attribute><MD5OfMessageAttributes>a</MD5OfMessageAttributes>" +
			"<MessageAttribute><Name>a</Name><Value><StringValue>x</StringValue><DataType>String</DataType></Value></MessageAttribute>" +
			"<MessageAttribute><Name>b</Name><Value><BinaryValue>AQI=</BinaryValue><DataType>Binary</DataType></Value></MessageAttribute></Message>",
	},
	"DeleteMessage": {json: `"ReceiptHandle":"h"`, form: "ReceiptHandle=h", called: []any{"Delete", "q", []string{"h"}}},
	"DeleteMessageBatch": {
		`"Entries":[{"Id":"x","ReceiptHandle":"h"},{"Id":"y"}]`,
		"DeleteMessageBatchRequestEntry.1.Id=x&DeleteMessageBatchRequestEntry.1.ReceiptHandle=h&DeleteMessageBatchRequestEntry.2.Id=y",
		[]any{"Delete", "q", []string{"h", ""}},
		`"Successful":[{"Id":"x"}],` + failedJSON, "<DeleteMessageBatchResultEntry><Id>x</Id></DeleteMessageBatchResultEntry>" + failedXML,
	},
	"ChangeMessageVisibility": {
		json: `"ReceiptHandle":"h","VisibilityTimeout":-1`, form: "ReceiptHandle=h&VisibilityTimeout=-1",
		called: []any{"ChangeVisibility", "q", []sqs.VisibilityChange{{ReceiptHandle: "h", VisibilityTimeout: new(-1)}}},
	},
	"ChangeMessageVisibilityBatch": {
		`"Entries":[{"Id":"x","VisibilityTimeout":4}]`,
		"ChangeMessageVisibilityBatchRequestEntry.1.Id=x&ChangeMessageVisibilityBatchRequestEntry.1.VisibilityTimeout=4",
		[]any{"ChangeVisibility", "q", []sqs.VisibilityChange{{VisibilityTimeout: new(4)}}},
		`"Successful":[{"Id":"x"}]`, "<ChangeMessageVisibilityBatchResultEntry><Id>x</Id></ChangeMessageVisibilityBatchResultEntry>",
	},
	"StartMessageMoveTask": {
		`"SourceArn":"s","DestinationArn":"d","MaxNumberOfMessagesPerSecond":5`, "SourceArn=s&DestinationArn=d&MaxNumberOfMessagesPerSecond=5",
		[]any{"StartMove", sqs.MoveRequest{SourceARN: "s", DestinationARN: "d", MaxPerSecond: new(5)}},
		`"TaskHandle":"h"`, "<TaskHandle>h</TaskHandle>",
	},
	"CancelMessageMoveTask": {
		`"TaskHandle":"h"`, "TaskHandle=h", []any{"CancelMove", "h"},
		`"ApproximateNumberOfMessagesMoved":0`, "<ApproximateNumberOfMessagesMoved>0</ApproximateNumberOfMessagesMoved>",
	},
	"ListMessageMoveTasks": {
		`"SourceArn":"s","MaxResults":3`, "SourceArn=s&MaxResults=3", []any{"MoveTasks", "s", new(3)},
		`"Results":[{"TaskHandle":"h","Status":"FAILED","SourceArn":"s","DestinationArn":"d","MaxNumberOfMessagesPerSecond":5,` +
			`"ApproximateNumberOfMessagesMoved":1,"ApproximateNumberOfMessagesToMove":2,"FailureReason":"r","StartedTimestamp":3}]`,
		"<ListMessageMoveTasksResultEntry><TaskHandle>h</TaskHandle><Status>FAILED</Status><SourceArn>s</SourceArn><DestinationArn>d</DestinationArn>" +
			"<MaxNumberOfMessagesPerSecond>5</MaxNumberOfMessagesPerSecond><ApproximateNumberOfMessagesMoved>1</ApproximateNumberOfMessagesMoved>" +
			"<ApproximateNumberOfMessagesToMove>2</ApproximateNumberOfMessagesToMove><FailureReason>r</FailureReason>" +
			"<StartedTimestamp>3</StartedTimestamp></ListMessageMoveTasksResultEntry>",
	},
}

func exampleJSON(action string) string {
	return `{"QueueUrl":"` + account + `q",` + cmp.Or(examples[action].json, `"Unknown":[1]`) + "}"
}

func TestEveryActionInBothProtocols(t *testing.T) {
	t.Parallel()
	require.Equal(t, slices.Sorted(maps.Keys(actions)), slices.Sorted(maps.Keys(examples)))
	f := setup(t)
	f.engine.received = []sqs.Received{{
		MessageID: "m", ReceiptHandle: "h", MD5OfBody: "b", Body: "<a>&\r\n]]>",
		SystemAttributes: map[string]string{"A": "1"}, Attributes: twoAttributes, MD5OfAttributes: "a",
	}}
	for action, e := range examples {
		res := f.do(jsonRequest(action, exampleJSON(action)))
		require.JSONEq(t, "{"+e.wantJSON+"}", res.body, action)
		require.Equal(t, e.called, f.engine.called)
		require.Equal(t, "application/x-amz-json-1.0", res.header.Get("Content-Type"))

		if e.wantXML != "" {
			e.wantXML = "<" + action + "Result>" + e.wantXML + "</" + action + "Result>"
		}
		form := "Action=" + action + "&" + e.form
		for _, r := range []*http.Request{formRequest("/", form+"&Version=2012-11-05&QueueUrl=q"), getRequest("/000000000000/q?" + form)} {
			res := f.do(r)
			require.Equal(t, xmlDocument(action+"Response", e.wantXML+"<ResponseMetadata><RequestId>"+res.id()+"</RequestId></ResponseMetadata>"), res.body)
			require.Equal(t, e.called, f.engine.called)
			require.Equal(t, "text/xml", res.header.Get("Content-Type"))
		}
	}
}

func TestEmptyListsAreLeftOut(t *testing.T) {
	t.Parallel()
	f := setup(t)
	require.Equal(t, "{}", f.do(jsonRequest("ReceiveMessage", `{"QueueUrl":"q"}`)).body)
	require.Contains(t, f.do(formRequest("/q", "Action=ReceiveMessage&AttributeName=")).body, "<ReceiveMessageResult></ReceiveMessageResult>")
	require.Equal(t, []any{"Receive", "q", sqs.ReceiveRequest{}}, f.engine.called)
}

func TestQueueURLs(t *testing.T) {
	t.Parallel()
	f := setup(t, func(cfg *Config, _ *Deps) { cfg.Origin = "https://sqs.example.com/" })
	for _, address := range []string{"q.fifo", "/1/q.fifo", "https://example.com/123456789012/q.fifo/", "http://example.com/queue/q.fifo?a"} {
		f.do(formRequest("/000000000000/other", "Action=PurgeQueue&QueueUrl="+address))
		require.Equal(t, []any{"PurgeQueue", "q.fifo"}, f.engine.called, address)
	}
	for _, path := range []string{"/000000000000/q", "/000000000000/q/"} {
		f.do(formRequest(path, "Action=PurgeQueue"))
		require.Equal(t, []any{"PurgeQueue", "q"}, f.engine.called, path)
	}
	require.JSONEq(t, `{"QueueUrl":"https://sqs.example.com/000000000000/n"}`, f.do(jsonRequest("GetQueueUrl", `{"QueueName":"n"}`)).body)
}
