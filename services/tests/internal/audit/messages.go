package audit

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	// roamingProducers is the number of producers that use every broker.
	roamingProducers = 4
	timerDelay       = 300 * time.Millisecond
	// sendTimeout is how long the application waits for its database.
	sendTimeout = 3 * time.Second
)

// newSequence adds a partition that consumers read and Finish checks.
func (l *Load) newSequence(queue, partition string) *sequence {
	s := &sequence{queue: queue, partition: partition}
	l.sequences[s.name()] = s
	l.completed.expect(s.name())
	return s
}

func (s *sequence) message(p payload) client.Outgoing {
	return client.Outgoing{Queue: s.queue, Partition: s.partition, TransactionID: s.partition + "-" + strconv.Itoa(p.N), Payload: p}
}

func (s *sequence) timer(p payload) client.TimerSet {
	message := s.message(p)
	return client.TimerSet{Key: message.TransactionID, Delay: timerDelay, Message: message}
}

// record notes a write that has either committed or has an unknown outcome.
func (l *Load) record(s *sequence, p payload, committed bool) {
	if !committed {
		s.wrote(atMostOnce)
		return
	}
	s.wrote(inOrder)
	l.confirmed.note(s.name(), p.Began)
}

// startPushes starts the producers. A spool keeps the order only for one that stays with its broker.
func (l *Load) startPushes(ctx context.Context) {
	for i := range roamingProducers {
		l.startProducer(ctx, l.newSequence(queuePushes, fmt.Sprint("roaming-", i)), l.either, once)
	}
	for i, broker := range l.brokers {
		for _, queue := range []string{queuePushes, queuePlain} {
			l.startProducer(ctx, l.newSequence(queue, fmt.Sprint("broker-", i)), func() *client.Client { return broker }, inOrder)
		}
	}
}

func (l *Load) startProducer(ctx context.Context, s *sequence, broker func() *client.Client, ifBuffered promise) {
	l.write(ctx, func(p payload) {
		var results []client.PushResult
		push := func() (err error) {
			results, err = broker().Push(ctx, s.message(p))
			return err
		}
		ok := l.succeeded(s.name(), push())
		if !ok && s.queue != queuePlain { // only a dedup window makes a retry safe
			ok = l.retry(ctx, s.name(), push)
		}
		if ok && results[0].Status == client.Buffered {
			l.buffered.Add(1)
			s.wrote(ifBuffered)
			return
		}
		l.record(s, p, ok)
	})
}

// startTransactions commits a push, a timer and an increment together. A consumer passes each
// pushed message on, in a transaction with its ack.
func (l *Load) startTransactions(ctx context.Context) {
	const key = "transactions"
	pushed := l.newSequence(queueTransactions, "pushed")
	timed, relayed := l.newSequence(queuePlain, "transaction-timers"), l.newSequence(queuePlain, "relayed")
	commits := 0
	l.write(ctx, func(p payload) {
		ok := l.retry(ctx, pushed.name(), func() error {
			_, err := l.either().Commit(ctx, client.Transaction{
				Pushes: []client.Outgoing{pushed.message(p)}, Timers: []client.TimerOp{timed.timer(p)}, Keys: []client.KeyOp{increment(key)},
			})
			if errors.Is(err, client.ErrDuplicate) {
				return nil // an earlier attempt has committed
			}
			return err
		})
		commits++
		for _, s := range []*sequence{pushed, timed, relayed} {
			l.record(s, p, ok)
		}
	})
	l.consumers.Go(func() {
		for rest(ctx) {
			l.relay(ctx, relayed)
		}
	})
	l.checks = append(l.checks, func(ctx context.Context) error { return l.checkCounter(ctx, key, commits, commits) })
}

// startTimers never repeats a request, because a timer that has fired meanwhile would fire again.
func (l *Load) startTimers(ctx context.Context) {
	s := l.newSequence(queuePlain, "timers")
	l.write(ctx, func(p payload) {
		result, err := l.either().SetTimer(ctx, s.timer(p))
		l.record(s, p, l.succeeded(s.name(), err) && result.OK)
	})
}

// startDelayedPushes never repeats a request, because its queue has no dedup window.
func (l *Load) startDelayedPushes(ctx context.Context) {
	s := l.newSequence(queuePlain, "delayed")
	l.write(ctx, func(p payload) {
		message := s.message(p)
		message.Delay = timerDelay
		_, err := l.either().Push(ctx, message)
		l.record(s, p, l.succeeded(s.name(), err))
	})
}

// startSends calls queen.send as an application with connections of its own.
func (l *Load) startSends(ctx context.Context) {
	db := l.inst.Load().DB
	db.Exec(l.t, `CREATE ROLE "`+l.role()+`" LOGIN`)
	db.Exec(l.t, `SELECT queen.grant_application($1, $2)`, l.role(), l.tenant.ID)
	l.connectApplication(db)

	s := l.newSequence(queuePlain, "sent")
	l.write(ctx, func(p payload) {
		// At the deadline pgx stops reading, so it cannot take a cancelled wait for a commit.
		ctx, cancel := context.WithTimeout(ctx, sendTimeout)
		defer cancel()
		_, err := l.application.Load().Exec(ctx, `SELECT queen.send($1, $2, partition => $3)`, s.queue, p, s.partition)
		if l.tenant.Stays && ctx.Err() == nil {
			l.report(s.name(), err)
		}
		l.record(s, p, err == nil)
	})
}

func (l *Load) role() string { return "shop_" + strings.ReplaceAll(l.tenant.ID, "-", "") }

func (l *Load) connectApplication(db *harness.Database) {
	cfg, err := pgxpool.ParseConfig(db.URL())
	require.NoError(l.t, err)
	cfg.ConnConfig.User, cfg.ConnConfig.ConnectTimeout = l.role(), sendTimeout
	cfg.MaxConns = 16 // a connection to a frozen server takes long to close
	pool, err := pgxpool.NewWithConfig(l.t.Context(), cfg)
	require.NoError(l.t, err)
	l.t.Cleanup(pool.Close)
	l.application.Store(pool)
}

// startExpiry pushes one message at a time and waits until the maintainer has deleted it.
func (l *Load) startExpiry(ctx context.Context) {
	s := &sequence{queue: queueExpiring, partition: "deleted"}
	l.completed.expect(s.name())
	l.write(ctx, func(p payload) {
		l.retry(ctx, s.name(), func() error {
			_, err := l.either().Push(ctx, s.message(p))
			return err
		})
		for next := int64(p.N + 1); rest(ctx) && !l.finishing.Load(); {
			results, err := l.either().Fetch(ctx, 0, client.FetchEntry{Queue: s.queue, Partition: s.partition, Offset: next})
			if errors.As(err, new(*client.FetchError)) {
				continue // the message is still in a spool
			}
			if l.succeeded(s.name(), err) && results[0].LogStart >= next {
				l.completed.note(s.name(), p.Began)
				return
			}
		}
	})
}
