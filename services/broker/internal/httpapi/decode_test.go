package httpapi_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/wire"
)

func gzipOf(text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return out.String()
}

// zstdOf is a frame (RFC 8878) with a window of 1 << windowLog bytes, in which runs of the
// letter x are compressed.
func zstdOf(text string, windowLog int) string {
	const raw, run, most = 0, 1, 1 << 10
	out := []byte{0x28, 0xb5, 0x2f, 0xfd, 0, byte(windowLog-10) << 3}
	for text != "" {
		block := text[:min(len(text), most)]
		text = text[len(block):]
		head := len(block)<<3 | raw<<1
		if strings.Trim(block, "x") == "" {
			head, block = head|run<<1, "x"
		}
		if text == "" {
			head |= 1
		}
		out = append(append(out, byte(head), byte(head>>8), byte(head>>16)), block...)
	}
	return string(out)
}

func utf16Of(text string, order binary.AppendByteOrder) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		out = order.AppendUint16(out, unit)
	}
	return string(out)
}

func (b *bundle) sendEncoded(path, encoding, body string) (status int, text string) {
	b.t.Helper()
	req, err := http.NewRequestWithContext(b.t.Context(), http.MethodPost, "http://"+b.addr+path, strings.NewReader(body))
	require.NoError(b.t, err)
	req.Header.Set("Content-Encoding", encoding)
	res, err := b.client.Do(req)
	require.NoError(b.t, err)
	defer func() { _ = res.Body.Close() }()
	got, err := io.ReadAll(res.Body)
	require.NoError(b.t, err)
	return res.StatusCode, string(got)
}

// requireBudgetsFree waits until no request holds memory.
func (b *bundle) requireBudgetsFree() {
	b.t.Helper()
	require.Eventually(b.t, func() bool {
		_, families := b.call("GET", "/metrics/prometheus", "")
		return strings.Contains(families, "\nqueen_http_inflight_body_bytes 0\n") && strings.Contains(families, "\nqueen_http_inflight_items_bytes 0\n")
	}, 10*time.Second, 10*time.Millisecond)
}

func TestBodiesAreDecoded(t *testing.T) {
	t.Parallel()
	const payload = "\"é€😀\ufffd\""
	const body = `{"items":[{"queue":"q","payload":` + payload + `}]}`
	for _, fast := range []bool{false, true} {
		b := setup(t, func(c *parts) { c.http.FastPath = fast })
		payloads := make(chan string, 1)
		b.push = func(_ context.Context, items []wire.PushItem) ([]wire.PushResult, error) {
			payloads <- string(items[0].Payload)
			return nil, nil
		}
		for i, c := range []struct{ encoding, body string }{
			{"", "\ufeff" + body},
			{"", utf16Of(body, binary.LittleEndian)},
			{"Identity", utf16Of(body, binary.BigEndian)},
			{"gzip", gzipOf(body)},
			{"X-GZIP", gzipOf("\ufeff" + body)},
			{"identity, gzip", gzipOf(body[:9]) + gzipOf(body[9:])},
			{"gzip", gzipOf(utf16Of(body, binary.LittleEndian))},
			{"zstd", zstdOf(body, 23)},
			{"ZSTD", zstdOf(body[:9], 10) + zstdOf(body[9:], 23)},
		} {
			status, text := b.sendEncoded("/api/v1/push", c.encoding, c.body)
			require.Equal(t, http.StatusCreated, status, "%d: %s", i, text)
			require.Equal(t, payload, <-payloads, i)
		}
		b.requireBudgetsFree()
	}
}

func TestBodiesThatCannotBeDecodedAreRejected(t *testing.T) {
	t.Parallel()
	b := setup(t)
	body := pushOf(100)
	zipped, frame, wide := gzipOf(body), zstdOf(body, 10), utf16Of(body, binary.LittleEndian)
	for _, c := range []struct {
		encoding, body string
		status         int
		text           string
	}{
		{"br", body, 415, `Content-Encoding \"br\" is not supported; one of gzip, zstd and identity is allowed`},
		{"gzip, zstd", body, 415, `\"gzip, zstd\"`},
		{"gzip", body, 400, "not a complete gzip stream"},
		{"gzip", zipped[:5], 400, "not a complete gzip stream"},
		{"gzip", zipped[:len(zipped)-1], 400, "not a complete gzip stream"},
		{"gzip", zipped[:len(zipped)-8] + "checksum", 400, "not a complete gzip stream"},
		{"gzip", zipped + "x", 400, "not a complete gzip stream"},
		{"zstd", body, 400, "not a complete zstd stream"},
		{"zstd", frame[:len(frame)-1], 400, "not a complete zstd stream"},
		{"zstd", frame + frame[:6], 400, "not a complete zstd stream"},
		{"zstd", zstdOf(body, 24), 413, "too large"},
		{"zstd", frame + zstdOf(" ", 24), 413, "too large"},
		{"", wide + " ", 400, "odd number of bytes"},
		{"", wide + "\x00\xd8", 400, "unpaired surrogate at byte 202"},
		{"", "\xfe\xff\xdc\x00\x00 ", 400, "unpaired surrogate at byte 2"},
	} {
		for _, path := range []string{"/api/v1/push", "/api/v1/configure"} {
			status, text := b.sendEncoded(path, c.encoding, c.body)
			require.Equal(t, c.status, status, "%q: %s", c.body, text)
			require.Contains(t, text, c.text)
		}
	}
	b.requireBudgetsFree()
}

func TestBodyLimitCountsDecodedBytes(t *testing.T) {
	t.Parallel()
	const limit = 200_000
	b := setup(t, func(c *parts) { c.MaxBodyBytes, c.MaxInflightBytes = limit, limit })
	for size, want := range map[int]int{limit: http.StatusCreated, limit + 1: http.StatusRequestEntityTooLarge} {
		// A euro sign takes two bytes in UTF-16 and three in UTF-8.
		wide := utf16Of(strings.Replace(pushOf(size), "xxx", "€", 60_000), binary.BigEndian)
		for encoding, body := range map[string]string{"gzip": gzipOf(pushOf(size)), "zstd": zstdOf(pushOf(size), 21), "": wide} {
			require.Less(t, len(body), limit)
			status, text := b.sendEncoded("/api/v1/push", encoding, body)
			require.Equal(t, want, status, "%s: %s", encoding, text)
		}
	}
	b.requireBudgetsFree()
}
