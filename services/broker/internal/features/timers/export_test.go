package timers

// DecodedSize exports decodedSize for tests.
func DecodedSize(text []byte) (size int, ok bool) { return decodedSize(text) }
