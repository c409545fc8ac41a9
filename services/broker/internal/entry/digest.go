package entry

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/queenmq/queen/services/internal/encryption"
)

// digestBytes is the length of a digest in the database.
const digestBytes = 8

// DigestKeys protects the digests that are stored. Anybody who can read the database could otherwise
// test guesses of an encrypted payload against them.
type DigestKeys struct{ keys [][]byte }

// NewDigestKeys uses the encryption keys, and the empty key of a broker that has none.
func NewDigestKeys(cfg encryption.Config) *DigestKeys {
	k := &DigestKeys{}
	for text := range strings.SplitSeq(cfg.Key.Reveal()+","+cfg.OldKeys.Reveal(), ",") {
		if text = strings.ToLower(strings.TrimSpace(text)); text != "" || k.keys == nil {
			k.keys = append(k.keys, []byte(text))
		}
	}
	if len(k.keys[0]) > 0 {
		k.keys = append(k.keys, nil)
	}
	return k
}

// Digests returns the Digest of a body under each key, concatenated. The database stores the first, which is
// under the current key. It compares them all, because a repeat may arrive while the key is rotated.
func (k *DigestKeys) Digests(body []byte) (digests []byte) {
	digest := binary.BigEndian.AppendUint64(nil, Digest(body))
	for _, key := range k.keys {
		mac := hmac.New(sha256.New, key)
		_, _ = mac.Write(digest)
		digests = append(digests, mac.Sum(nil)[:digestBytes]...)
	}
	return digests
}

// Digest identifies a request by its JSON body, so that the database can recognise a repeat. White space,
// escapes and the order of members do not count, because a client may encode the repeat again.
func Digest(body []byte) uint64 {
	d := digester{dec: jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))}
	h := sha256.New()
	if d.value(h); d.invalid {
		_, _ = h.Write(body) // the rest must count too
	}
	return d.sum(h)
}

// digester reads a body once. Sorting its members instead would copy a value once for each object around it.
type digester struct {
	dec     *jsontext.Decoder
	scratch []byte
	invalid bool
}

// value adds the next value to h.
func (d *digester) value(h hash.Hash) {
	switch d.dec.PeekKind() {
	case '{':
		var members uint64 // a sum does not depend on their order
		member := sha256.New()
		for d.skipToken(); d.more('}'); member.Reset() {
			d.value(member)
			d.value(member)
			members += d.sum(member)
		}
		d.mark(h, '{', members)
	case '[':
		d.mark(h, '[', 0)
		for d.skipToken(); d.more(']'); {
			d.value(h)
		}
		d.mark(h, ']', 0)
	default:
		text, err := d.dec.ReadValue()
		if err != nil {
			d.invalid = true
			return
		}
		kind := text.Kind()
		if kind == '"' && bytes.IndexByte(text, '\\') >= 0 {
			text, _ = jsontext.AppendUnquote(nil, text) // replaces what is invalid
		} else if kind == '"' {
			text = text[1 : len(text)-1]
		}
		d.mark(h, kind, uint64(len(text)))
		_, _ = h.Write(text)
	}
}

// more reports whether an object or array has another value, and otherwise reads its end.
func (d *digester) more(end jsontext.Kind) bool {
	if d.dec.PeekKind() != end {
		return !d.invalid
	}
	d.skipToken()
	return false
}

func (d *digester) skipToken() {
	if _, err := d.dec.ReadToken(); err != nil {
		d.invalid = true
	}
}

func (d *digester) mark(h hash.Hash, kind jsontext.Kind, n uint64) {
	d.scratch = binary.AppendUvarint(append(d.scratch[:0], byte(kind)), n)
	_, _ = h.Write(d.scratch)
}

func (d *digester) sum(h hash.Hash) uint64 {
	d.scratch = h.Sum(d.scratch[:0])
	return binary.BigEndian.Uint64(d.scratch)
}
