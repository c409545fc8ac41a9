package timers

// The classes of bytes in base64 text. blank is exactly the whitespace that PostgreSQL's decoder
// skips.
const (
	other byte = iota
	digit
	blank
	padding
)

// alphabet maps each byte to its class.
var alphabet = func() (classes [256]byte) {
	for _, c := range []byte("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/") {
		classes[c] = digit
	}
	for _, c := range []byte(" \t\r\n") {
		classes[c] = blank
	}
	classes['='] = padding
	return classes
}()

// decodedSize validates base64 text and returns its decoded size. It does not decode it, because a
// payload may be large and only the database needs the bytes.
//
// It accepts only text that PostgreSQL decodes like any other decoder. In particular it rejects
// data after the padding, which PostgreSQL accepts and partly drops.
func decodedSize(text []byte) (size int, ok bool) {
	var digits, pads int
	for _, c := range text {
		switch alphabet[c] {
		case digit:
			if pads > 0 {
				return 0, false
			}
			digits++
		case blank:
		case padding:
			pads++
		default:
			return 0, false
		}
	}
	switch digits % 4 {
	case 0:
		ok = pads == 0
	case 2:
		ok = pads == 2
	case 3:
		ok = pads == 1
	}
	return digits * 3 / 4, ok
}
