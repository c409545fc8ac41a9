package envelope

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"
)

const (
	nonceSize = 12
	ivSize    = 16
	tagSize   = 16
	fieldSize = 24 // an IV or a tag in base64

	// The text around the members, in the order in which Seal writes them.
	beforeData = `{"encrypted":"`
	beforeIV   = `","iv":"`
	beforeTag  = `","authTag":"`
	beforeID   = `","kid":"`
	end        = `"}`

	// The positions of the members in the text that follows the ciphertext.
	ivAt     = len(beforeIV)
	tagAt    = ivAt + fieldSize + len(beforeTag)
	idAt     = tagAt + fieldSize + len(beforeID)
	tailSize = idAt + IDSize + len(end)

	// chunkSize is a multiple of three, so that only the last chunk has base64 padding.
	chunkSize = 768
)

var (
	// ErrInvalid reports an envelope that is malformed or was changed after it was sealed.
	ErrInvalid = errors.New("invalid encryption envelope")
	// ErrUnknownKey reports an envelope whose key is not in the keyring.
	ErrUnknownKey = errors.New("this process does not have the encryption key")
)

// Size returns the length of the envelope for a payload of n bytes.
func Size(n int) int { return len(beforeData) + base64.StdEncoding.EncodedLen(n) + tailSize }

// Seal appends the envelope of a payload to dst. It does not allocate if dst has room for Size
// bytes. The payload must not overlap that room.
func (k *Key) Seal(dst, payload []byte) []byte {
	dst = append(slices.Grow(dst, Size(len(payload))), beforeData...)

	// The ciphertext is written to the end of the space that its base64 will take, and the tag and
	// the IV behind it. Encoding from the front then never overwrites bytes that are still needed.
	encoded := base64.StdEncoding.EncodedLen(len(payload))
	work := dst[len(dst)+encoded-len(payload) : len(dst)+encoded+tagSize+ivSize]
	var iv [ivSize]byte
	low, carry := bits.Add64(k.startLow, k.sealed.Add(1), 0)
	binary.BigEndian.PutUint32(iv[:], k.startHigh+uint32(carry))
	binary.BigEndian.PutUint64(iv[4:], low)
	nonce := work[len(payload)+tagSize:][:nonceSize] // a slice of iv would move it to the heap
	copy(nonce, iv[:])
	sealed := k.aead.Seal(work[:0], nonce, payload, nil)
	tag := [tagSize]byte(sealed[len(payload):])
	var chunk [chunkSize]byte
	for rest := sealed[:len(payload)]; len(rest) > 0; {
		n := copy(chunk[:], rest)
		dst, rest = base64.StdEncoding.AppendEncode(dst, chunk[:n]), rest[n:]
	}

	dst = base64.StdEncoding.AppendEncode(append(dst, beforeIV...), iv[:])
	dst = base64.StdEncoding.AppendEncode(append(dst, beforeTag...), tag[:])
	return append(append(append(dst, beforeID...), k.id...), end...)
}

// Open appends the payload of an envelope to dst. If the envelope is as Seal wrote it and dst has
// room for its length, Open does not allocate. The error wraps ErrInvalid or ErrUnknownKey.
func (r *Keyring) Open(dst, envelope []byte) ([]byte, error) {
	m, err := parse(envelope)
	if err != nil {
		return dst, err
	}
	k := r.find(m.id)
	if k == nil {
		return dst, fmt.Errorf("%w %s", ErrUnknownKey, strings.ToValidUTF8(string(m.id), "?"))
	}
	work := slices.Grow(dst, base64.StdEncoding.DecodedLen(len(m.data))+2*fieldSize)
	work, dataErr := base64.StdEncoding.AppendDecode(work, m.data)
	tagStart := len(work)
	work, tagErr := base64.StdEncoding.AppendDecode(work, m.tag)
	ivStart := len(work)
	work, ivErr := base64.StdEncoding.AppendDecode(work, m.iv)
	if dataErr != nil || tagErr != nil || ivErr != nil || ivStart-tagStart != tagSize || len(work)-ivStart != ivSize {
		return dst, fmt.Errorf("%w: a member is not base64 of the right length", ErrInvalid)
	}
	out, err := k.aead.Open(work[:len(dst)], work[ivStart:][:nonceSize], work[len(dst):ivStart], nil)
	if err != nil {
		return dst, fmt.Errorf("%w: authentication with key %s failed", ErrInvalid, k.id)
	}
	return out, nil
}

// KeyID returns the id of the key that an envelope names. The error wraps ErrInvalid.
func KeyID(envelope []byte) (string, error) {
	m, err := parse(envelope)
	return string(m.id), err
}

// members holds the members of an envelope, still encoded.
type members struct{ data, iv, tag, id []byte }

// parse finds the members by position. It needs a JSON parser only for an envelope that was stored
// as jsonb, which reorders them.
func parse(text []byte) (members, error) {
	if len(text) >= Size(0) && string(text[:len(beforeData)]) == beforeData {
		data, tail := text[len(beforeData):len(text)-tailSize], text[len(text)-tailSize:]
		if string(tail[:ivAt]) == beforeIV && string(tail[ivAt+fieldSize:tagAt]) == beforeTag &&
			string(tail[tagAt+fieldSize:idAt]) == beforeID && string(tail[idAt+IDSize:]) == end {
			return members{data, tail[ivAt:][:fieldSize], tail[tagAt:][:fieldSize], tail[idAt:][:IDSize]}, nil
		}
	}
	var object struct {
		Data string `json:"encrypted"`
		IV   string `json:"iv"`
		Tag  string `json:"authTag"`
		ID   string `json:"kid"`
	}
	if json.Unmarshal(text, &object) != nil || len(object.ID) != IDSize {
		return members{}, fmt.Errorf("%w: not an object of strings with a key id", ErrInvalid)
	}
	return members{[]byte(object.Data), []byte(object.IV), []byte(object.Tag), []byte(object.ID)}, nil
}
