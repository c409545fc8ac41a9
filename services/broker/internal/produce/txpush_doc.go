// Package txpush prepares the pushes that commit as part of a transaction or a stream cycle. It groups
// messages by partition, packs and encrypts them, and supplies their dedup watermarks. Plain pushes
// share their transactions instead, through package pushfusion.
package produce
