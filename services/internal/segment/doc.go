// Package segment packs messages into the blobs that queen.log_segments stores, and unpacks them.
// It is the only package that knows the frame layout, the compression and the hash of transaction
// ids. Writers call Packer.Build; readers use Reader.
//
// A blob is one zstd frame (RFC 8878) that contains a sequence of message frames, each
// little-endian:
//
//	u32 body_len
//	body:
//	  u8      flags: 1 trace id present, 2 producer sub present, 4 encrypted, 64 sealed
//	  u8[16]  message id
//	  u8[16]  trace id            only with flag 1
//	  u16     txn_len, then the transaction id
//	  u16     psub_len, then the producer sub   only with flag 2
//	  ...     payload, to the end of the body
//
// If a message has headers, a block follows the last frame:
//
//	u32 body_len
//	body:
//	  u8      128
//	  for each message with headers, in order: u32 frame index, u32 length, then a JSON object
//
// Readers of generation 5 read only as many frames as the segment has messages, so they deliver
// them without headers. Inside the zstd frame, the block is compressed, and covered by the checksum
// and the content size.
//
// The zstd frame carries its content size, which lets SQL bound a response without decoding, and
// zstd's content checksum, because PostgreSQL's page checksums are often off. Segments of schema
// generation 5 have no checksum; readers of every generation accept both forms. Data that would
// compress badly is stored in the zstd frame uncompressed.
//
// Build sets flags 4 and 64 on the frames that it encrypts, and only frames with flag 64 are ever
// decrypted. Flag 4 alone comes from a timer whose client declared its own payload as encrypted.
// Readers of generation 5 reject flag 64, so they cannot mistake an envelope for a payload.
package segment
