package disk

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/segment"
)

func open(t *testing.T, cfg Config) *Log {
	t.Helper()
	if cfg.Dir == "" {
		cfg.Dir = t.TempDir()
	}
	l, err := Open(cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

func message(partition string, n int) *Message {
	return &Message{
		Partition: Partition{Tenant: uuid.UUID{1}, Queue: "q", Partition: partition}, At: time.UnixMilli(1000),
		Frame: segment.Frame{TransactionID: "t", Payload: []byte(strconv.Itoa(n))},
	}
}

func write(l *Log, messages ...*Message) error { return l.Append(slices.Values(messages)).Wait() }

// read returns the messages of a file and its damaged bytes.
func read(t *testing.T, f *File, keys *envelope.Keyring) (all []Message, damaged int64) {
	t.Helper()
	damaged, err := f.scan(0, func(r *Record) {
		var m Message
		require.NoError(t, r.Decode(keys, &m))
		all = append(all, m)
	})
	require.NoError(t, err)
	return all, damaged
}

func TestEveryFieldSurvivesARestart(t *testing.T) {
	t.Parallel()
	key, err := envelope.ParseKey(strings.Repeat("ab", 32))
	require.NoError(t, err)
	for _, key := range []*envelope.Key{nil, key} {
		cfg := Config{Dir: t.TempDir(), MaxBytes: 1 << 30, FileMessages: 10, Key: key}
		full := message("p", 0)
		full.Fence, full.Frame = 1<<62, segment.Frame{
			MessageID: uuid.New(), HasTrace: true, TraceID: uuid.New(), TransactionID: strings.Repeat("t", 128), ProducerSub: "alice",
			Payload: []byte(strings.Repeat("1", 5*bufferSize)),
		}
		l := open(t, cfg)
		require.NoError(t, write(l, full, message("other", 1)))
		require.NoError(t, l.Close())

		cfg.Key = nil
		l = open(t, cfg)
		require.True(t, l.Holds(&full.Partition), "the index needs no key")
		require.False(t, l.Holds(&message("third", 0).Partition))
		got, damaged := read(t, l.Head(), envelope.NewKeyring(key))
		require.Equal(t, []Message{*full, *message("other", 1)}, got)
		require.Zero(t, damaged)
	}
}

func TestDamageLosesOnlyItsRecord(t *testing.T) {
	t.Parallel()
	l := open(t, Config{MaxBytes: 1 << 20, FileMessages: 10})
	all := []Message{*message("p", 0), *message("p", 1), *message("p", 2)}
	require.NoError(t, write(l, &all[0], &all[1], &all[2]))
	f := *l.Head()
	whole, err := os.ReadFile(f.Path)
	require.NoError(t, err)
	size := len(whole) / len(all)
	check := func(data []byte, want []Message) {
		require.NoError(t, os.WriteFile(f.Path, data, fileMode))
		f.Size = int64(len(data))
		got, damaged := read(t, &f, nil)
		require.Equal(t, want, append([]Message{}, got...))
		require.EqualValues(t, len(data)-len(want)*size, damaged)
	}
	for at := range whole {
		flipped := slices.Clone(whole)
		flipped[at] ^= 0x10
		check(flipped, slices.Delete(slices.Clone(all), at/size, at/size+1))
		check(whole[:at], all[:at/size])
	}
}

func TestMaxBytesIsExact(t *testing.T) {
	t.Parallel()
	m := message("p", 0)
	require.ErrorIs(t, write(open(t, Config{MaxBytes: 2*m.size(nil) - 1, FileMessages: 10}), m, m), ErrFull)

	l := open(t, Config{MaxBytes: 2 * m.size(nil), FileMessages: 10})
	require.NoError(t, write(l, m, m))
	require.ErrorIs(t, write(l, m), ErrFull)
	require.NoError(t, l.Remove(l.Head(), false))
	require.False(t, l.Holds(&m.Partition))
	require.NoError(t, write(l, m, m))
}

func TestAFileEndsAfterFileMessages(t *testing.T) {
	t.Parallel()
	l := open(t, Config{MaxBytes: 1 << 20, FileMessages: 2})
	for i, files := range []int{1, 1, 2} {
		require.NoError(t, write(l, message("p", i)))
		require.Equal(t, files, l.Stats().Files)
	}
}

func TestConcurrentWritersKeepTheirOrderWhileFilesAreDrained(t *testing.T) {
	t.Parallel()
	const writers, each = 8, 10
	l := open(t, Config{MaxBytes: 1 << 20, FileMessages: 20})
	var wg sync.WaitGroup
	defer wg.Wait()
	for w := range writers {
		wg.Go(func() {
			for n := range each {
				assert.NoError(t, write(l, message(strconv.Itoa(w), n)))
			}
		})
	}
	next := map[string]int{}
	for left := writers * each; left > 0 && !t.Failed(); time.Sleep(time.Millisecond) {
		head := l.Head()
		if head == nil {
			continue
		}
		got, _ := read(t, head, nil)
		for _, m := range got {
			require.Equal(t, strconv.Itoa(next[m.Partition.Partition]), string(m.Frame.Payload))
			next[m.Partition.Partition]++
		}
		left -= len(got)
		require.NoError(t, l.Remove(head, false))
	}
	require.Equal(t, Stats{}, l.Stats())
}

func FuzzDecodedRecordsSurviveEncoding(f *testing.F) {
	f.Add((&Message{}).appendBody(nil))
	f.Add((&Message{Partition: Partition{Queue: "q"}, Frame: segment.Frame{HasTrace: true, Headers: []byte("{}"), Payload: []byte("1")}}).appendBody(nil))
	f.Fuzz(func(t *testing.T, body []byte) {
		var m, again Message
		if err := (&Record{body: body}).Decode(nil, &m); err != nil {
			require.ErrorIs(t, err, ErrUnreadable)
			return
		}
		encoded := m.appendBody(nil)
		require.EqualValues(t, headerSize+len(encoded), m.size(nil))
		require.NoError(t, (&Record{body: encoded}).Decode(nil, &again))
		require.Equal(t, m, again)
	})
}
