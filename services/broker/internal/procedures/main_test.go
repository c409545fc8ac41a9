package procedures_test

import (
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/brokertest/calls"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

func TestMain(m *testing.M) {
	// Every step of a property test is a database call. -rapid.checks still overrides this.
	if err := flag.Set("rapid.checks", longtest.Pick("15", "100")); err != nil {
		panic(err)
	}
	os.Exit(pgtest.Main(m))
}

// bench is one cloned database with a Store over it.
type bench struct {
	*sqltest.Bench
	t     *testing.T
	db    *pgdb.DB
	store *calls.All
}

func benchOn(t *testing.T, db *pgdb.DB) *bench {
	return &bench{sqltest.On(t, db), t, db, calls.New(db)}
}

func setup(t *testing.T) *bench {
	t.Helper()
	db := pgtest.New(t)
	b := benchOn(t, db)
	// Most tests push to a new queue, and fail a message only to get it again or to make a dead letter.
	b.Exec(`ALTER TABLE queen.queues ALTER retry_limit SET DEFAULT 3, ALTER retry_delay SET DEFAULT 0, ALTER retry_backoff SET DEFAULT 1`)
	return b
}

func (b *bench) configure(queue, options string, merge bool) map[string]any {
	b.t.Helper()
	doc, err := b.store.Configure(b.t.Context(), store.DefaultTenant(), queue, json.RawMessage(options), merge)
	require.NoError(b.t, err)
	return object(b.t, doc)
}

func object(t *testing.T, doc []byte) map[string]any {
	t.Helper()
	var out map[string]any
	require.NoError(t, json.Unmarshal(doc, &out), "%s", doc)
	return out
}

// hash returns a stand-in for the hash of transaction id n.
func hash(n uint64) []byte {
	return binary.BigEndian.AppendUint64(make([]byte, 8, 16), n)
}

// segment builds a segment for the default tenant with one frame per id and no dedup watermark.
func segment(queue, partition string, ids ...uint64) store.PushSegment {
	s := store.PushSegment{
		Tenant: store.DefaultTenant(), Queue: queue, Partition: partition,
		Count: len(ids), Blob: fmt.Appendf(nil, "frames %v", ids), Verified: store.VerifiedNone,
	}
	for _, id := range ids {
		s.Hashes = append(s.Hashes, hash(id)...)
	}
	return s
}

// marked returns seg with a dedup watermark for the given partition id and window.
func marked(seg store.PushSegment, pid uuid.UUID, mark int64, window int) store.PushSegment {
	seg.PartitionID, seg.Verified, seg.Window = pid, mark, window
	return seg
}
