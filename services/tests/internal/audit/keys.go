package audit

import (
	"context"
	"fmt"
	"strconv"

	"github.com/queenmq/queen/pkg/client"
)

const (
	namespacePuts     = "puts"
	namespaceCounters = "counters"
)

// startPuts creates one key after the other. A retry that finds its key takes that as confirmation.
func (l *Load) startPuts(ctx context.Context) {
	l.completed.expect(namespacePuts)
	created := 0
	l.write(ctx, func(p payload) {
		if l.retry(ctx, namespacePuts, func() error {
			_, err := l.either().PutKey(ctx, client.KeyPut{Namespace: namespacePuts, Key: strconv.Itoa(p.N), Value: p, Forever: true, IfAbsent: true})
			return err
		}) {
			created++
			l.confirmed.note(namespacePuts, p.Began)
			l.completed.note(namespacePuts, p.Began)
		}
	})
	l.checks = append(l.checks, func(ctx context.Context) error {
		stored := 0
		for _, err := range l.either().Keys(ctx, namespacePuts, client.KeyFilter{}) {
			if err != nil {
				return fmt.Errorf("list the keys: %w", err)
			}
			stored++
		}
		if stored != created {
			return fmt.Errorf("%d keys were confirmed and %d are stored", created, stored)
		}
		return nil
	})
}

func increment(key string) client.KeyIncr {
	return client.KeyIncr{Namespace: namespaceCounters, Key: key, Forever: true}
}

// startCounter increments a key. Each result must exceed the last, by at most the attempts made.
func (l *Load) startCounter(ctx context.Context) {
	const key = "increments"
	l.completed.expect(key)
	value, attempts := 0, 0
	l.write(ctx, func(p payload) {
		attempts++
		result, err := l.either().IncrKey(ctx, increment(key))
		if !l.succeeded(key, err) {
			return
		}
		value, err = counterValue(result.Key, value+1, attempts)
		l.report(key, err)
		l.confirmed.note(key, p.Began)
		l.completed.note(key, p.Began)
	})
	l.checks = append(l.checks, func(ctx context.Context) error { return l.checkCounter(ctx, key, value, attempts) })
}

func (l *Load) checkCounter(ctx context.Context, name string, least, most int) error {
	key, err := l.either().GetKey(ctx, namespaceCounters, name)
	if err != nil {
		return fmt.Errorf("read the counter of %s: %w", name, err)
	}
	_, err = counterValue(key, least, most)
	return err
}

// counterValue returns the number in a key, with an error if it is out of bounds.
func counterValue(key client.Key, least, most int) (value int, err error) {
	if err = key.Decode(&value); err == nil && (value < least || value > most) {
		err = fmt.Errorf("the counter of %s is %d instead of %d to %d", key.Key, value, least, most)
	}
	return value, err
}
