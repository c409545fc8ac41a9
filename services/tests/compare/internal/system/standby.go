package system

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

const (
	standbyName = "standby"
	// standbyBacklog is the most confirmations that wait for their time. A delay of milliseconds needs few.
	standbyBacklog = 1024

	// The streaming replication protocol: the kinds of message, and their lengths without WAL.
	walData, walDataHeader           = 'w', 25
	statusUpdate, statusUpdateLength = 'r', 34
)

// confirmation says that the standby has the WAL up to a position.
type confirmation struct {
	position uint64
	due      time.Time
}

// startStandby makes every commit wait for a synchronous standby that confirms WAL after the load's
// delay. It discards the WAL, because a real standby would compete for the processors and the disk.
func (in *Instance) startStandby(ctx context.Context, url string) error {
	conn, err := streamWAL(ctx, url)
	if err != nil {
		return fmt.Errorf("start the standby: %w", err)
	}
	var running sync.WaitGroup
	in.onStop(func() {
		_ = conn.Conn.Close()
		running.Wait()
	})
	pending := make(chan confirmation, standbyBacklog)
	running.Go(func() { receiveWAL(conn.Frontend, in.load.Standby, pending) })
	running.Go(func() { confirmWAL(conn.Conn, pending) })
	return in.awaitStandby(ctx)
}

// streamWAL returns a connection on which the server sends its WAL from now on.
func streamWAL(ctx context.Context, url string) (*pgconn.HijackedConn, error) {
	conn, err := pgconn.Connect(ctx, url+"&replication=true&application_name="+standbyName)
	if err != nil {
		return nil, err
	}
	identity, err := conn.Exec(ctx, "IDENTIFY_SYSTEM").ReadAll()
	if err == nil {
		conn.Frontend().Send(&pgproto3.Query{String: "START_REPLICATION PHYSICAL " + string(identity[0].Rows[0][2])})
		err = conn.Frontend().Flush()
	}
	if err != nil {
		_ = conn.Close(ctx)
		return nil, err
	}
	return conn.Hijack()
}

// receiveWAL schedules a confirmation for each message, until the connection ends.
func receiveWAL(from *pgproto3.Frontend, delay time.Duration, pending chan<- confirmation) {
	defer close(pending)
	var position uint64
	for {
		message, err := from.Receive()
		if err != nil {
			return
		}
		// Any other data is a keepalive, which gets the last position again.
		if m, ok := message.(*pgproto3.CopyData); ok {
			if m.Data[0] == walData {
				position = binary.BigEndian.Uint64(m.Data[1:]) + uint64(len(m.Data)-walDataHeader)
			}
			pending <- confirmation{position, time.Now().Add(delay)}
		}
	}
}

func confirmWAL(to io.Writer, pending <-chan confirmation) {
	for c := range pending {
		time.Sleep(time.Until(c.due))
		status := make([]byte, statusUpdateLength)
		status[0] = statusUpdate
		for i := range 3 { // written, flushed and applied
			binary.BigEndian.PutUint64(status[1+8*i:], c.position)
		}
		// Without its standby the server confirms no commit, so an error here fails the measurement.
		message, _ := (&pgproto3.CopyData{Data: status}).Encode(nil)
		_, _ = to.Write(message)
	}
}

// awaitStandby names the standby in the server's settings, and waits until it is synchronous.
func (in *Instance) awaitStandby(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	db := in.Servers.Database
	// The standby has a position to confirm only once there is new WAL.
	for _, statement := range []string{"CHECKPOINT", "ALTER SYSTEM SET synchronous_standby_names = '" + standbyName + "'", "SELECT pg_reload_conf()"} {
		if _, err := db.Exec(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	for synchronous := false; !synchronous; time.Sleep(20 * time.Millisecond) {
		if err := db.QueryRow(ctx, "SELECT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')").Scan(&synchronous); err != nil {
			return fmt.Errorf("wait for the standby: %w", err)
		}
	}
	return nil
}
