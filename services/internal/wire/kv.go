package wire

// AppendResults renders the response to a batch of operations on keys or timers. results is a JSON
// Array.
func AppendResults(dst, results []byte) []byte {
	dst = append(dst, `{"results":`...)
	return append(append(dst, results...), '}')
}
