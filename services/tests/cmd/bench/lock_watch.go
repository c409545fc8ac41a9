package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// These are the keys of the maintainer's advisory locks.
const (
	retentionLock = 737001
	statsLock     = 737002
)

// lockSample describes the session that holds an advisory lock. It is zero if the lock is free.
type lockSample struct {
	statement   time.Duration // age of its current statement
	transaction time.Duration // age of its transaction
	waited      time.Duration // longest wait of a session that it blocks
}

const lockHolderQuery = `SELECT CASE WHEN a.state = 'active' THEN EXTRACT(epoch FROM clock_timestamp() - a.query_start) ELSE 0 END::float8,
		COALESCE(EXTRACT(epoch FROM clock_timestamp() - a.xact_start), 0)::float8,
		COALESCE((SELECT max(EXTRACT(epoch FROM clock_timestamp() - w.waitstart)) FROM pg_locks AS w
			WHERE NOT w.granted AND a.pid = ANY (pg_blocking_pids(w.pid))), 0)::float8
	FROM pg_locks AS l JOIN pg_stat_activity AS a ON a.pid = l.pid
	WHERE l.locktype = 'advisory' AND l.classid = 0 AND l.objid = $1 AND l.granted
		AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())`

// sampleLock takes one sample of the holder of a lock.
func sampleLock(ctx context.Context, db *pgxpool.Pool, lock int) (lockSample, error) {
	var statement, transaction, waited float64
	err := db.QueryRow(ctx, lockHolderQuery, lock).Scan(&statement, &transaction, &waited)
	if errors.Is(err, pgx.ErrNoRows) {
		return lockSample{}, nil
	}
	return lockSample{seconds(statement), seconds(transaction), seconds(waited)}, err
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// watch samples the holder of a lock periodically during a measurement.
type watch struct {
	stop chan struct{}
	done chan struct{}
	err  error
}

// startWatch calls saw with every sample until end is called.
func startWatch(ctx context.Context, db *pgxpool.Pool, lock int, every time.Duration, saw func(lockSample)) *watch {
	w := &watch{stop: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(w.done)
		tick := time.NewTicker(every)
		defer tick.Stop()
		for {
			select {
			case <-w.stop:
				return
			case <-tick.C:
			}
			v, err := sampleLock(ctx, db, lock)
			if err != nil {
				w.err = fmt.Errorf("sample lock %d: %w", lock, err)
				return
			}
			saw(v)
		}
	}()
	return w
}

// end stops the watch and returns its sampling error, if any.
func (w *watch) end() error {
	close(w.stop)
	<-w.done
	return w.err
}
