package client

import "time"

var errNilOperation = invalid("it is nil")

// KeyOp is a [KeyGet], [KeyGetMany], [KeyGetPrefix], [KeyPut], [KeyIncr] or [KeyDelete].
type KeyOp interface {
	members() (map[string]any, error)
}

// KeyGet reads one key.
type KeyGet struct{ Namespace, Key string }

// KeyGetMany reads several keys.
type KeyGetMany struct {
	Namespace string
	Keys      []string
}

// KeyGetPrefix reads one page of the keys with a prefix. [Client.Keys] reads all pages.
type KeyGetPrefix struct {
	Namespace, Prefix string
	// After is the NextAfter of the previous page.
	After string
	// Limit is the size of the page. The broker's default is 100.
	Limit    int
	KeysOnly bool
}

// KeyPut writes a key.
type KeyPut struct {
	Namespace, Key string
	// Value is encoded by encoding/json.
	Value any
	// TTL is the key's lifetime, rounded up to seconds. Set either TTL or Forever.
	TTL     time.Duration
	Forever bool
	// IfAbsent writes only if the key does not exist.
	IfAbsent bool
	// Expect writes only if the key has this version. A key that does not exist has version 0.
	Expect *int64
	// Required rolls back the whole request or transaction unless this write is applied. That is the default for a write
	// with a condition in a transaction with other operations, where Optional lets the rest commit without it.
	Required, Optional bool
}

// KeyIncr adds to the number in a key. A missing key counts as 0.
type KeyIncr struct {
	Namespace, Key string
	// Delta is a number of any Go type, or a json.Number. The default is 1.
	Delta any
	// Min and Max are optional numbers. An increment whose result would lie beyond them is not applied.
	Min, Max any
	// TTL and Forever are as in [KeyPut], but apply only if the key is created.
	TTL     time.Duration
	Forever bool
	// Required and Optional are as in [KeyPut].
	Required, Optional bool
}

// KeyDelete deletes a key.
type KeyDelete struct {
	Namespace, Key string
	// Expect, Required and Optional are as in [KeyPut].
	Expect             *int64
	Required, Optional bool
}

var _ = []KeyOp{KeyGet{}, KeyGetMany{}, KeyGetPrefix{}, KeyPut{}, KeyIncr{}, KeyDelete{}}

func (o KeyGet) members() (map[string]any, error) {
	return map[string]any{"op": "get", "ns": o.Namespace, "key": o.Key}, nil
}

func (o KeyGetMany) members() (map[string]any, error) {
	return map[string]any{"op": "getMany", "ns": o.Namespace, "keys": append([]string{}, o.Keys...)}, nil
}

func (o KeyGetPrefix) members() (map[string]any, error) {
	if o.Limit < 0 {
		return nil, invalid("the limit is %d; it must be positive, or zero for the default", o.Limit)
	}
	m := map[string]any{"op": "getPrefix", "ns": o.Namespace, "prefix": o.Prefix}
	setIfGiven(m, "after", o.After)
	setIfGiven(m, "limit", o.Limit)
	setIfGiven(m, "keysOnly", o.KeysOnly)
	return m, nil
}

func (o KeyPut) members() (map[string]any, error) {
	value, err := encodePayload(o.Value)
	if err != nil {
		return nil, err
	}
	m := map[string]any{"op": "put", "ns": o.Namespace, "key": o.Key, "value": value}
	if o.IfAbsent {
		if o.Expect != nil {
			return nil, invalid("set only one of IfAbsent and Expect")
		}
		m["op"] = "putIfAbsent"
	}
	setIfGiven(m, "expect", o.Expect)
	if err := setRequired(m, o.Required, o.Optional); err != nil {
		return nil, err
	}
	if err := setLifetime(m, o.TTL, o.Forever); err != nil {
		return nil, err
	}
	return m, nil
}

func (o KeyIncr) members() (map[string]any, error) {
	m := map[string]any{"op": "incr", "ns": o.Namespace, "key": o.Key, "delta": 1}
	setIfGiven(m, "delta", o.Delta)
	setIfGiven(m, "min", o.Min)
	setIfGiven(m, "max", o.Max)
	if err := setRequired(m, o.Required, o.Optional); err != nil {
		return nil, err
	}
	if err := setLifetime(m, o.TTL, o.Forever); err != nil {
		return nil, err
	}
	return m, nil
}

func (o KeyDelete) members() (map[string]any, error) {
	m := map[string]any{"op": "delete", "ns": o.Namespace, "key": o.Key}
	setIfGiven(m, "expect", o.Expect)
	if err := setRequired(m, o.Required, o.Optional); err != nil {
		return nil, err
	}
	return m, nil
}

// setIfGiven sets a member unless the value is the zero value of its type.
func setIfGiven[T comparable](members map[string]any, name string, value T) {
	var zero T
	if value != zero {
		members[name] = value
	}
}

func setRequired(members map[string]any, required, optional bool) error {
	if required && optional {
		return invalid("a write of a key cannot be both Required and Optional")
	}
	if required || optional {
		members["required"] = required
	}
	return nil
}

func setLifetime(members map[string]any, ttl time.Duration, forever bool) error {
	if ttl < 0 || (ttl > 0) == forever {
		return invalid("a write of a key needs either a positive TTL or Forever")
	}
	setIfGiven(members, "ttlSeconds", roundUp(ttl, time.Second))
	setIfGiven(members, "forever", forever)
	return nil
}

// keyOperations returns the operations as the API takes them.
func keyOperations(ops []KeyOp) ([]map[string]any, error) {
	return convertEach("key operation", ops, func(op KeyOp) (map[string]any, error) {
		if op == nil {
			return nil, errNilOperation
		}
		return op.members()
	})
}

// repeatable reports whether a second attempt of the operation has the result of the first.
func repeatable(op KeyOp) bool {
	switch op := op.(type) {
	case KeyGet, KeyGetMany, KeyGetPrefix:
		return true
	case KeyPut:
		return !op.IfAbsent && op.Expect == nil
	}
	return false
}
