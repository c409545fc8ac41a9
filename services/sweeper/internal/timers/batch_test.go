package timers

import (
	"encoding/base64"
	"fmt"
	"hash/maphash"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
)

func newBuilder(t *testing.T, limit int64) *batchBuilder {
	t.Helper()
	packer, err := segment.NewPacker(segment.DefaultLevel)
	require.NoError(t, err)
	reader, err := segment.NewReader(PayloadMax)
	require.NoError(t, err)
	return &batchBuilder{packer: packer, reader: reader, limit: limit, timeout: time.Hour, seed: maphash.MakeSeed()}
}

func timer(key, partition, payload string) *claimedTimer {
	return &claimedTimer{ClaimedTimer: ClaimedTimer{
		TimerKey:  TimerKey{Tenant: store.DefaultTenant(), Queue: "q", Key: key},
		Partition: partition, Txn: "txn-" + key, MessageID: uuid.New(), Payload: []byte(payload), Token: uuid.New(),
	}}
}

// frames returns the first n frames of a segment.
func frames(t testing.TB, blob []byte, n int) (out []segment.Frame) {
	t.Helper()
	reader, err := segment.NewReader(0)
	require.NoError(t, err)
	for i := range n {
		f, err := reader.Frame(blob, i)
		require.NoError(t, err)
		out = append(out, f)
	}
	return out
}

func keysOf(batches []fireBatch) (out []string) {
	for _, v := range batches {
		var partitions []string
		for _, s := range v {
			partitions = append(partitions, s.Partition+":"+strings.Join(s.Keys, ","))
		}
		out = append(out, strings.Join(partitions, " "))
	}
	return out
}

func TestTimersArePackedByPartition(t *testing.T) {
	t.Parallel()
	l := newBuilder(t, 1<<20)
	a, b, c := timer("a", "x", `1`), timer("b", "y", `2`), timer("c", "x", `3`)
	c.Encrypted, c.ProducerSub = true, "producer-1"
	other := timer("a", "x", `4`)
	other.Tenant = uuid.New()
	batches, unpackable, _ := l.build([]*claimedTimer{a, b, c, other})
	require.Empty(t, unpackable)
	require.Equal(t, []string{"x:a,c y:b x:a"}, keysOf(batches), "tenants have separate segments")
	x := batches[0][0]
	require.Equal(t, []uuid.UUID{a.Token, c.Token}, x.Tokens)
	require.Len(t, x.Hashes, 2*segment.HashSize)
	require.Equal(t, []segment.Frame{
		{MessageID: a.MessageID, TransactionID: "txn-a", Payload: []byte(`1`)},
		{MessageID: c.MessageID, TransactionID: "txn-c", Payload: []byte(`3`), Encrypted: true, ProducerSub: "producer-1"},
	}, frames(t, x.Blob, 2))
}

// A payload that is not JSON would corrupt the pop responses that embed it, or inject members into them.
func TestNonJSONPayloadsArePackedAsBase64(t *testing.T) {
	t.Parallel()
	const valid = ` {"a": 1} `
	for _, text := range []string{"no json", "", "{", "\xff\xfe", `1,"partition":"forged"`, `1},{"id":"forged"`, "{} {}", " \n", valid} {
		want := fmt.Sprintf(`{"$raw":%q}`, base64.StdEncoding.EncodeToString([]byte(text)))
		if text == valid {
			want = text
		}
		encrypted, zipped := timer("b", "x", text), timer("c", "x", string(compressed(t, text)))
		encrypted.Encrypted, zipped.PayloadZstd = true, true
		batches, unpackable, _ := newBuilder(t, 1<<20).build([]*claimedTimer{timer("a", "x", text), encrypted, zipped})
		require.Empty(t, unpackable, text)
		for _, f := range frames(t, batches[0][0].Blob, 3) {
			require.Equal(t, want, string(f.Payload), f.TransactionID)
		}
	}
}

func TestBatchIsLimitedInBytes(t *testing.T) {
	t.Parallel()
	timers := func() (out []*claimedTimer) {
		for i := range 4 {
			out = append(out, timer(fmt.Sprint(i), fmt.Sprint("p", i%2), strings.Repeat("7", 100)))
		}
		return out
	}
	f := segment.Frame{TransactionID: "txn-0", Payload: make([]byte, 100)}
	size := int64(f.Size())
	for limit, want := range map[int64][]string{
		4 * size:   {"p0:0,2 p1:1,3"},
		4*size - 1: {"p0:0,2 p1:1", "p1:3"},
		2 * size:   {"p0:0 p1:1", "p0:2 p1:3"},
		2*size - 1: {"p0:0", "p1:1", "p0:2", "p1:3"},
		1:          {"p0:0", "p1:1", "p0:2", "p1:3"}, // a timer above the limit is fired alone
	} {
		batches, unpackable, _ := newBuilder(t, limit).build(timers())
		require.Empty(t, unpackable)
		require.Equal(t, want, keysOf(batches), "%d bytes", limit)
	}
}

func compressed(t *testing.T, parts ...string) (out []byte) {
	t.Helper()
	w, err := zstd.NewWriter(nil)
	require.NoError(t, err)
	for _, p := range parts {
		out = w.EncodeAll([]byte(p), out)
	}
	require.NoError(t, w.Close())
	return out
}

func TestBatchIsLimitedInPartitions(t *testing.T) {
	t.Parallel()
	for partitions, want := range map[int][]int{FirePartitions: {FirePartitions}, FirePartitions + 1: {FirePartitions, 1}, 2*FirePartitions + 3: {FirePartitions, FirePartitions, 3}} {
		var timers []*claimedTimer
		for i := range 2 * partitions {
			timers = append(timers, timer(fmt.Sprint(i), fmt.Sprint("part-", i%partitions), `{}`))
		}
		batches, unpackable, left := newBuilder(t, 1<<20).build(timers)
		require.Empty(t, unpackable)
		require.Empty(t, left)
		var got []int
		for _, v := range batches {
			got = append(got, len(v))
			for _, s := range v {
				require.Len(t, s.timers, 2, "a partition is in one batch")
			}
		}
		require.Equal(t, want, got)
	}
}

func TestACompressedPayloadIsDecompressed(t *testing.T) {
	t.Parallel()
	h := timer("a", "p", "")
	h.PayloadZstd, h.Payload = true, compressed(t, `{"text":`, `"hello"}`)
	batches, unpackable, _ := newBuilder(t, 1<<20).build([]*claimedTimer{h})
	require.Empty(t, unpackable)
	require.JSONEq(t, `{"text":"hello"}`, string(frames(t, batches[0][0].Blob, 1)[0].Payload), "in one frame or several")
}

// Without the limit, a batch whose packing outlasts its lease would be claimed repeatedly and never
// fire.
func TestABatchIsPackedForALimitedTime(t *testing.T) {
	t.Parallel()
	l := newBuilder(t, 1<<20)
	broken, zipped := timer("c", "p", "no zstd"), timer("d", "p", string(compressed(t, "4")))
	broken.PayloadZstd, zipped.PayloadZstd = true, true
	batch := []*claimedTimer{timer("a", "p", "1"), timer("b", "p", "2"), broken, zipped, timer("e", "p", "5"), timer("f", "other", "6")}
	_, _, left := l.build(batch)
	require.Equal(t, batch[3:5], left, "they wait for the broken one")
	l.timeout = 0
	batches, unpackable, left := l.build(batch)
	require.Equal(t, []string{"p:a,b other:f"}, keysOf(batches), "other partitions are not delayed")
	require.Empty(t, unpackable)
	require.Equal(t, batch[2:5], left)
	batches, unpackable, left = l.build(left)
	require.Empty(t, batches)
	require.Len(t, unpackable, 1, "one at least is tried")
	require.Equal(t, batch[3:5], left)
	batches, _, left = l.build(left)
	require.Equal(t, []string{"p:d,e"}, keysOf(batches))
	require.Empty(t, left)
}

func TestUnpackableTimersAreLeftOut(t *testing.T) {
	t.Parallel()
	limit := longtest.Pick(1<<20, PayloadMax)
	builder := newBuilder(t, 1<<30)
	if limit != PayloadMax {
		var err error
		builder.reader, err = segment.NewReader(limit)
		require.NoError(t, err)
	}
	broken := timer("broken", "p", "no zstd")
	broken.PayloadZstd = true
	bomb := timer("bomb", "p", "")
	bomb.PayloadZstd, bomb.Payload = true, compressed(t, strings.Repeat("x", limit+1))
	largest := timer("largest", "p", "")
	largest.PayloadZstd, largest.Payload = true, compressed(t, strings.Repeat("x", limit))
	long := timer("long", "p", "{}")
	long.ProducerSub = strings.Repeat("x", segment.MaxIDBytes+1)
	longest := timer("longest", "p", "{}")
	longest.ProducerSub = long.ProducerSub[1:]
	batches, unpackable, _ := builder.build([]*claimedTimer{timer("a", "p", "{}"), largest, longest, long, broken, bomb, timer("z", "p", "{}")})
	require.Equal(t, []string{"p:a,largest,longest"}, keysOf(batches))
	errs := map[string]error{}
	for _, m := range unpackable {
		errs[m.timer.Key] = m.err
	}
	require.Len(t, errs, 3)
	require.ErrorIs(t, errs["broken"], segment.ErrCorrupt)
	require.ErrorIs(t, errs["bomb"], segment.ErrTooLarge)
	require.ErrorIs(t, errs["long"], segment.ErrFieldTooLong)

	batches, unpackable, _ = builder.build([]*claimedTimer{long})
	require.Empty(t, batches)
	require.Len(t, unpackable, 1)
}

func TestPartitionAlwaysGoesToOneWorker(t *testing.T) {
	t.Parallel()
	l := newBuilder(t, 1<<20)
	var timers []*claimedTimer
	for i := range 1000 {
		timers = append(timers, timer(fmt.Sprint(i), fmt.Sprint("p", i%50), ""))
	}
	require.Len(t, l.distribute(timers, 1), 1)
	where, total := map[string]int{}, 0
	for w, part := range l.distribute(timers, 4) {
		require.NotEmpty(t, part)
		total += len(part)
		for _, h := range part {
			if was, ok := where[h.Partition]; ok {
				require.Equal(t, was, w)
			}
			where[h.Partition] = w
		}
	}
	require.Equal(t, 1000, total)
}
