package manifest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/queenmq/queen/pkg/client"
)

// The attributes of an SQS queue that have a special role here.
const (
	sqsRetention  = "MessageRetentionPeriod"
	sqsDelay      = "DelaySeconds"
	sqsRedrive    = "RedrivePolicy"
	sqsManagedKey = "SqsManagedSseEnabled"
	sqsKMSKey     = "KmsMasterKeyId"
)

// The range of MessageRetentionPeriod, in seconds. The options allow more.
const minSQSRetention, maxSQSRetention = 60, 14 * 24 * 60 * 60

// sqsDefaults has the attributes that can be set, with their defaults. A test compares it with a broker.
var sqsDefaults = map[string]string{
	"VisibilityTimeout": "30", sqsDelay: "0", "ReceiveMessageWaitTimeSeconds": "0", "MaximumMessageSize": "1048576", sqsRetention: "345600",
	"Policy": "", sqsRedrive: "", "RedriveAllowPolicy": "", sqsManagedKey: "false", sqsKMSKey: "", "KmsDataKeyReusePeriodSeconds": "",
	"FifoQueue": "true", "ContentBasedDeduplication": "false", "DeduplicationScope": "queue", "FifoThroughputLimit": "perQueue",
}

func isFIFO(queue string) bool { return strings.HasSuffix(queue, ".fifo") }

// keptAttributes returns those that the broker keeps if a definition omits them.
func keptAttributes(queue string) []string {
	kept := []string{sqsRetention, sqsRedrive, "RedriveAllowPolicy"}
	if isFIFO(queue) {
		return append(kept, sqsDelay, "ContentBasedDeduplication", "DeduplicationScope")
	}
	return kept
}

// setBySQS reports whether SQS sets an option in a queue.
func setBySQS(queue, option string) bool {
	return option == "delayedProcessing" && isFIFO(queue) ||
		slices.Contains([]string{"retentionEnabled", "retentionSeconds", "completedRetentionSeconds", "partitionIdleSeconds", encryption}, option)
}

// sqs reads the key "sqs" of a Queue. Without a value, it makes an SQS queue with the defaults.
func (p *parser) sqs(f field) *client.SQSDefinition {
	d := &client.SQSDefinition{Attributes: map[string]string{}, Tags: map[string]string{}}
	if isNull(f.value) {
		return d
	}
	noHint := func(string) string { return "" }
	known := p.known(p.fields(f.value, "sqs", "attributes: {VisibilityTimeout: 60}"), "key", []string{"attributes", "tags"}, noHint)
	if f, ok := known["attributes"]; ok && !isNull(f.value) {
		names := slices.Sorted(maps.Keys(sqsDefaults))
		attributes := p.known(p.fields(f.value, "attributes", "VisibilityTimeout: 60"), "attribute", names, noHint)
		for _, name := range names {
			if a, ok := attributes[name]; ok {
				d.Attributes[name] = cmp.Or(p.attributeValue(a), sqsDefaults[name])
			}
		}
	}
	if f, ok := known["tags"]; ok && !isNull(f.value) {
		for _, tag := range p.fields(f.value, "tags", "team: shop") {
			if tag.value.Kind != yaml.ScalarNode {
				p.reject(tag.line, "the tag %s is %s; it must be text", quote(tag.key), describe(tag.value))
			}
			d.Tags[tag.key] = tag.value.Value
		}
	}
	return d
}

// attributeValue returns a value as it is written, or "" for null. A policy may have keys and values instead of its JSON text.
func (p *parser) attributeValue(f field) string {
	if isNull(f.value) {
		return ""
	}
	if f.value.Kind == yaml.ScalarNode {
		return f.value.Value
	}
	var policy map[string]any
	err := f.value.Decode(&policy)
	text, jsonErr := json.Marshal(policy)
	if cmp.Or(err, jsonErr) != nil {
		p.reject(f.line, "%s is %s; it must be text, or a policy with keys and values", f.key, describe(f.value))
	}
	return string(text)
}

// planSQS adds the changes of the attributes and tags. options are the present ones, and encrypting says that the
// queue has encryptionEnabled afterwards, whatever its attributes are.
func (s *Step) planSQS(ctx context.Context, c *client.Client, queue client.Queue, options map[string]any, encrypting bool) (err error) {
	wanted, present, isSQS := s.document.SQS, client.SQSDefinition{}, queue.SQS != nil
	if wanted == nil {
		return nil
	}
	before := len(s.Changes)
	if !isSQS {
		s.Changes = append(s.Changes, Change{Option: "sqs", To: true})
	} else if present, err = c.SQSDefinition(ctx, s.Name); err != nil {
		return err
	}
	if attribute, option := s.contradiction(options, present); option != "" {
		return fmt.Errorf("%w: sqs.attributes.%s contradicts config.%s; remove one of the two", client.ErrInvalid, attribute, option)
	}
	keptOn := encrypting && !encrypts(*wanted)
	if keptOn && wanted.Attributes[sqsManagedKey] != "" {
		s.Warnings = append(s.Warnings, staysEncrypted)
	}
	for _, name := range slices.Sorted(maps.Keys(sqsDefaults)) {
		to, named := wanted.Attributes[name]
		if name == sqsManagedKey && keptOn { // as the broker reports such a queue
			to, named = "true", true
		}
		if named || !slices.Contains(keptAttributes(s.Name), name) {
			s.addSQSChange("attributes."+name, isSQS, cmp.Or(present.Attributes[name], sqsDefaults[name]), cmp.Or(to, sqsDefaults[name]), !named)
		}
	}
	if period := wanted.Attributes[sqsRetention]; period != "" && period != present.Attributes[sqsRetention] && s.Risk == "" {
		s.Risk = deletion(queue, options, stored(options, map[string]any{"retentionEnabled": true, "retentionSeconds": seconds(period)}))
	}
	tags := slices.AppendSeq(slices.Collect(maps.Keys(present.Tags)), maps.Keys(wanted.Tags))
	slices.Sort(tags)
	for _, key := range slices.Compact(tags) {
		_, named := wanted.Tags[key]
		s.addSQSChange("tags."+key, isSQS, present.Tags[key], wanted.Tags[key], !named)
	}
	if s.changesSQS = len(s.Changes) > before; s.changesSQS && s.Result != Created {
		s.Result = Changed
	}
	return nil
}

func encrypts(d client.SQSDefinition) bool {
	return strings.EqualFold(d.Attributes[sqsManagedKey], "true") || d.Attributes[sqsKMSKey] != ""
}

// seconds returns the value of an option or an attribute, or 0.
func seconds(value any) float64 {
	n, _ := strconv.ParseFloat(fmt.Sprint(value), 64)
	return n
}

// contradiction returns an attribute of the document and an option that would undo it, or two empty names.
func (s *Step) contradiction(options map[string]any, present client.SQSDefinition) (attribute, option string) {
	given, wanted := s.document.Options, *s.document.SQS
	period, byAge, byWait := seconds(wanted.Attributes[sqsRetention]), seconds(given["retentionSeconds"]), seconds(given["maxWaitTimeSeconds"])
	if given["retentionEnabled"] == false {
		byAge = 0
	}
	// Only a queue that was native first can have a period below its retentionSeconds.
	oneValue := present.Attributes != nil && seconds(present.Attributes[sqsRetention]) == seconds(options["retentionSeconds"])
	otherEncryption := given[encryption] == !encrypts(wanted)
	switch {
	case period > 0 && byAge > 0 && (period > byAge || period < byAge && oneValue):
		return sqsRetention, "retentionSeconds"
	case byWait > 0 && period > byWait:
		return sqsRetention, "maxWaitTimeSeconds"
	case isFIFO(s.Name) && wanted.Attributes[sqsDelay] != "" && given["delayedProcessing"] != nil && seconds(given["delayedProcessing"]) != seconds(wanted.Attributes[sqsDelay]):
		return sqsDelay, "delayedProcessing"
	case wanted.Attributes[sqsKMSKey] != "" && otherEncryption:
		return sqsKMSKey, encryption
	case wanted.Attributes[sqsManagedKey] != "" && otherEncryption:
		return sqsManagedKey, encryption
	}
	return "", ""
}

// applySQS sets the attributes and tags. The caller sets the options afterwards, because this can change them.
func (s *Step) applySQS(ctx context.Context, c *client.Client, options client.QueueOptions) error {
	// The options decide the period of a queue that is adopted. A new queue without them is left to the broker, which creates nothing if it rejects an attribute.
	if s.Result != Created || s.document.Options["retentionSeconds"] != nil {
		if _, err := c.ReplaceQueueOptions(ctx, s.Name, options); err != nil {
			return err
		}
	}
	_, err := c.SetSQSDefinition(ctx, s.Name, *s.document.SQS)
	return err
}

func (s *Step) addSQSChange(name string, isSQS bool, from, to string, reset bool) {
	if from == to {
		return
	}
	change := Change{Option: "sqs." + name, To: to, Reset: reset}
	if isSQS && from != "" {
		change.From = from
	}
	s.Changes = append(s.Changes, change)
}

// deadLetterQueuesFirst moves the document of a dead-letter queue before those that name it, since it must exist first.
func deadLetterQueuesFirst(documents []Document) (ordered []Document) {
	byName, added := map[string]int{}, make([]bool, len(documents))
	for i, d := range documents {
		if d.SQS != nil {
			byName[d.Name] = i
		}
	}
	var add func(int)
	add = func(i int) {
		if added[i] {
			return
		}
		added[i] = true
		if target, ok := byName[deadLetterQueue(documents[i].SQS)]; ok {
			add(target)
		}
		ordered = append(ordered, documents[i])
	}
	for i := range documents {
		add(i)
	}
	return ordered
}

// deadLetterQueue returns the name in the redrive policy, or "".
func deadLetterQueue(d *client.SQSDefinition) string {
	var policy struct{ DeadLetterTargetArn string }
	if d != nil {
		_ = json.Unmarshal([]byte(d.Attributes[sqsRedrive]), &policy) // the broker reports an invalid one
	}
	return policy.DeadLetterTargetArn[strings.LastIndexByte(policy.DeadLetterTargetArn, ':')+1:]
}

// defineSQS removes from config or from d what the other repeats, so that a document has each value once. It adds the
// defaults that an omission would not restore.
func defineSQS(queue string, config map[string]any, d client.SQSDefinition) *client.SQSDefinition {
	for _, name := range keptAttributes(queue) {
		d.Attributes[name] = cmp.Or(d.Attributes[name], sqsDefaults[name])
	}
	switch period := seconds(d.Attributes[sqsRetention]); {
	case period < minSQSRetention || period > maxSQSRetention || period == seconds(config["maxWaitTimeSeconds"]):
		delete(d.Attributes, sqsRetention)
	case config["retentionEnabled"] == true && period == seconds(config["retentionSeconds"]):
		delete(config, "retentionEnabled")
		delete(config, "retentionSeconds")
	}
	if config[encryption] == encrypts(d) {
		delete(config, encryption)
	}
	if isFIFO(queue) {
		delete(d.Attributes, sqsDelay)
	}
	return &d
}
