package sqsapi

import (
	"net/url"
	"strings"

	"github.com/queenmq/queen/services/broker/internal/features/sqs"
)

// onQueue sets exchange.queue from QueueUrl, or else from the path of the request.
func onQueue(next handler) handler {
	return func(x *exchange) (any, error) {
		if x.in.QueueURL == "" {
			if x.queue = lastSegment(x.r.URL.Path); x.queue == "" {
				return nil, sqs.Missing("QueueUrl")
			}
		} else if x.queue = queueName(x.in.QueueURL); x.queue == "" {
			return nil, invalidAddress.Errorf("The address %.200q is not valid: the URL or the name of a queue is allowed.", x.in.QueueURL)
		}
		return next(x)
	}
}

// queueName returns the name in a queue URL, which may be a bare name, or "" if it has none.
func queueName(address string) string {
	if !strings.Contains(address, "://") {
		return lastSegment(address)
	}
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return lastSegment(u.Path)
}

func lastSegment(path string) string {
	path = strings.TrimRight(path, "/")
	return path[strings.LastIndexByte(path, '/')+1:]
}

func (x *exchange) queueURL(name string) string {
	origin := x.origin
	if origin == "" {
		origin = x.scheme() + "://" + x.r.Host
	}
	return origin + "/" + sqs.Account + "/" + name
}

func (x *exchange) scheme() string {
	if x.r.TLS != nil {
		return "https"
	}
	return "http"
}

type urlResult struct {
	URL string `json:"QueueUrl" xml:"QueueUrl"`
}

func createQueue(x *exchange) (any, error) {
	x.queue = x.in.QueueName
	return urlResult{x.queueURL(x.queue)}, x.Engine.CreateQueue(x.ctx, x.call, x.queue, x.in.Attributes, x.in.Tags)
}

// getQueueURL ignores QueueOwnerAWSAccountId, because the access key decides whose queues a caller sees.
func getQueueURL(x *exchange) (any, error) {
	x.queue = x.in.QueueName
	return urlResult{x.queueURL(x.queue)}, x.Engine.FindQueue(x.ctx, x.call, x.queue)
}

func listQueues(x *exchange) (any, error) {
	names, next, err := x.Engine.ListQueues(x.ctx, x.call, x.in.QueueNamePrefix, x.in.page())
	return struct {
		URLs      []string `json:"QueueUrls,omitempty" xml:"QueueUrl"`
		NextToken string   `json:",omitzero" xml:",omitempty"`
	}{convert(names, x.queueURL), next}, err
}

func listSourceQueues(x *exchange) (any, error) {
	names, next, err := x.Engine.ListSourceQueues(x.ctx, x.call, x.queue, x.in.page())
	return struct {
		URLs      []string `json:"queueUrls,omitempty" xml:"QueueUrl"`
		NextToken string   `json:",omitzero" xml:",omitempty"`
	}{convert(names, x.queueURL), next}, err
}

func deleteQueue(x *exchange) (any, error) { return nil, x.Engine.DeleteQueue(x.ctx, x.call, x.queue) }

func purgeQueue(x *exchange) (any, error) { return nil, x.Engine.PurgeQueue(x.ctx, x.call, x.queue) }

func getAttributes(x *exchange) (any, error) {
	attributes, err := x.Engine.Attributes(x.ctx, x.call, x.queue, x.in.AttributeNames)
	return struct {
		Attributes attributeMap `json:",omitempty" xml:"Attribute"`
	}{attributes}, err
}

func setAttributes(x *exchange) (any, error) {
	return nil, x.Engine.SetAttributes(x.ctx, x.call, x.queue, x.in.Attributes)
}

func tagQueue(x *exchange) (any, error) { return nil, x.Engine.Tag(x.ctx, x.call, x.queue, x.in.Tags) }

func untagQueue(x *exchange) (any, error) {
	return nil, x.Engine.Untag(x.ctx, x.call, x.queue, x.in.TagKeys)
}

func listTags(x *exchange) (any, error) {
	tags, err := x.Engine.Tags(x.ctx, x.call, x.queue)
	return struct {
		Tags tagMap `json:",omitempty" xml:"Tag"`
	}{tags}, err
}

func addPermission(x *exchange) (any, error) {
	return nil, x.Engine.AddPermission(x.ctx, x.call, x.queue, x.in.Label, x.in.AWSAccountIDs, x.in.Actions)
}

func removePermission(x *exchange) (any, error) {
	return nil, x.Engine.RemovePermission(x.ctx, x.call, x.queue, x.in.Label)
}
