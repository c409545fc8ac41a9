package sqs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/queenmq/queen/services/broker/internal/entry"
)

const (
	maxReceiveCount = 1000
	maxSourceQueues = 10
	maxActions      = 7
)

// decodeStrictly reads one JSON value that has no unknown members.
func decodeStrictly(text string, into any) bool {
	d := json.NewDecoder(strings.NewReader(text))
	d.DisallowUnknownFields()
	d.UseNumber()
	return len(text) <= maxMemberBytes && json.Valid([]byte(text)) && d.Decode(into) == nil
}

type redrivePolicy struct {
	target      string // empty without a policy
	maxReceives int
}

func parseRedrive(text string) (redrivePolicy, error) {
	var p struct {
		DeadLetterTargetArn string
		MaxReceiveCount     json.Number // also reads a string
	}
	ok := decodeStrictly(text, &p)
	n, _ := strconv.Atoi(p.MaxReceiveCount.String())
	if target := nameInARN(p.DeadLetterTargetArn); ok && target != "" && n >= 1 && n <= maxReceiveCount {
		return redrivePolicy{target, n}, nil
	}
	return redrivePolicy{}, fmt.Errorf("it must be a JSON object with a queue's ARN as deadLetterTargetArn and a maxReceiveCount from 1 to %d", maxReceiveCount)
}

type redriveAllowPolicy struct {
	RedrivePermission string
	SourceQueueArns   []string
}

func parseRedriveAllow(text string) (p redriveAllowPolicy, err error) {
	ok := decodeStrictly(text, &p) && !p.lists("")
	switch n := len(p.SourceQueueArns); {
	case ok && n == 0 && (p.RedrivePermission == "allowAll" || p.RedrivePermission == "denyAll"),
		ok && n > 0 && n <= maxSourceQueues && p.RedrivePermission == "byQueue":
		return p, nil
	}
	return p, fmt.Errorf("it must be a JSON object whose redrivePermission is allowAll, denyAll, or byQueue with 1 to %d sourceQueueArns", maxSourceQueues)
}

func (p redriveAllowPolicy) lists(queue string) bool {
	return slices.ContainsFunc(p.SourceQueueArns, func(arn string) bool { return nameInARN(arn) == queue })
}

// checkTarget validates the dead-letter queue of a queue.
func (s *Service) checkTarget(ctx context.Context, q *StoredQueue, name string) error {
	target, err := s.find(ctx, q.Tenant, name)
	switch {
	case errors.Is(err, errNoQueue):
		return invalidAttribute(attrRedrive, "the dead-letter queue "+name+" does not exist")
	case err != nil:
		return err
	case target.FIFO != q.FIFO || name == q.Name:
		return invalidAttribute(attrRedrive, "the dead-letter queue must be another queue of the same type")
	}
	if p, err := parseRedriveAllow(target.Attributes[attrRedriveAllow]); err == nil && p.RedrivePermission != "allowAll" && !p.lists(q.Name) {
		return invalidAttribute(attrRedrive, "the RedriveAllowPolicy of "+name+" does not allow this queue")
	}
	return nil
}

func parsePolicy(text string) (policy map[string]any, err error) {
	if !decodeStrictly(text, &policy) || policy == nil {
		return nil, errors.New("it must be a JSON object")
	}
	return policy, nil
}

// parseGrants accepts a policy that only grants. Brokers do not evaluate policies, so one that restricts would protect nothing.
func parseGrants(text string) (map[string]any, error) {
	policy, err := parsePolicy(text)
	if err != nil {
		return nil, err
	}
	only := func(members map[string]any, names ...string) bool {
		return !slices.ContainsFunc(slices.Collect(maps.Keys(members)), func(name string) bool { return !slices.Contains(names, name) })
	}
	grants := only(policy, "Version", "Id", "Statement")
	for _, statement := range statementsOf(policy) {
		members, _ := statement.(map[string]any)
		grants = grants && members["Effect"] == "Allow" && only(members, "Sid", "Effect", "Principal", "Action", "Resource")
	}
	if !grants {
		return nil, errors.New("policies are not enforced, so only statements with the Effect Allow and a Sid, Principal, Action and Resource are accepted; " +
			"restrict an access key with its role and queues instead")
	}
	return policy, nil
}

// statementsOf returns the statements of a policy, which has a single one without a list.
func statementsOf(policy map[string]any) []any {
	statements, isList := policy["Statement"].([]any)
	if !isList && policy["Statement"] != nil {
		return []any{policy["Statement"]}
	}
	return statements
}

// sameValue reports whether two valid values of an attribute mean the same.
func sameValue(name, a, b string) bool {
	if name == attrRedrive {
		first, _ := parseRedrive(a)
		second, _ := parseRedrive(b)
		return first == second
	}
	first, err := parsePolicy(a)
	second, _ := parsePolicy(b)
	return a == b || err == nil && reflect.DeepEqual(first, second)
}

// grantable lists the actions that a permission can name.
var grantable = []string{
	"*", "SendMessage", "ReceiveMessage", "DeleteMessage", "ChangeMessageVisibility", "GetQueueAttributes", "GetQueueUrl", "ListDeadLetterSourceQueues", "PurgeQueue",
}

// AddPermission adds a statement to the Policy of a queue, which is stored but gives no access key any right.
func (s *Service) AddPermission(ctx context.Context, call *entry.Call, queue, label string, accounts, actions []string) error {
	return s.editStatements(ctx, call, queue, label, func(statements []any, at int) ([]any, error) {
		switch {
		case len(actions) == 0:
			return nil, Missing("Actions")
		case len(accounts) == 0:
			return nil, Missing("AWSAccountIds")
		case len(actions) > maxActions:
			return nil, OverLimit.Errorf("The permission has %d actions, and at most %d are allowed.", len(actions), maxActions)
		case slices.ContainsFunc(actions, func(action string) bool { return !slices.Contains(grantable, action) }):
			return nil, InvalidParameterValue.Errorf("The value for parameter Actions is invalid: these are allowed: %s.", strings.Join(grantable, ", "))
		case at >= 0:
			return nil, InvalidParameterValue.Errorf("Value %s for parameter Label is invalid: the policy has such a statement already.", label)
		}
		return append(statements, map[string]any{
			"Sid": label, "Effect": "Allow", "Principal": map[string]any{"AWS": oneOrList("arn:aws:iam::%s:root", accounts)},
			"Action": oneOrList("SQS:%s", actions), "Resource": s.arn(queue),
		}), nil
	})
}

// RemovePermission removes a statement from the Policy of a queue, and with the last one the policy.
func (s *Service) RemovePermission(ctx context.Context, call *entry.Call, queue, label string) error {
	return s.editStatements(ctx, call, queue, label, func(statements []any, at int) ([]any, error) {
		if at < 0 {
			return nil, InvalidParameterValue.Errorf("Value %s for parameter Label is invalid: the policy has no such statement.", label)
		}
		return slices.Delete(statements, at, at+1), nil
	})
}

// editStatements replaces the statements of a Policy. edit gets the position of the label among them, or -1.
func (s *Service) editStatements(ctx context.Context, call *entry.Call, queue, label string, edit func(statements []any, at int) ([]any, error)) error {
	return s.update(ctx, call, queue, func(q *StoredQueue) (map[string]string, error) {
		if label == "" {
			return nil, Missing("Label")
		} else if !validName(label, maxNameChars) {
			return nil, InvalidParameterValue.Errorf("Value %.100q for parameter Label is invalid: it must have up to %d letters, digits, hyphens and underscores.", label, maxNameChars)
		}
		policy, err := parsePolicy(cmp.Or(q.Attributes[attrPolicy], `{"Version":"2012-10-17","Id":"`+s.arn(queue)+`/SQSDefaultPolicy"}`))
		if err != nil {
			return nil, err
		}
		statements := statementsOf(policy)
		statements, err = edit(statements, slices.IndexFunc(statements, func(statement any) bool {
			members, _ := statement.(map[string]any)
			return members["Sid"] == label
		}))
		var text []byte
		if policy["Statement"] = statements; len(statements) > 0 {
			text, err = json.Marshal(policy)
		}
		return map[string]string{attrPolicy: string(text)}, err
	})
}

// oneOrList formats values as a policy has them: a single one without a list.
func oneOrList(format string, values []string) any {
	formatted := make([]string, len(values))
	for i, value := range values {
		formatted[i] = fmt.Sprintf(format, value)
	}
	if len(formatted) == 1 {
		return formatted[0]
	}
	return formatted
}
