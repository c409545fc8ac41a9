// Package disk keeps the messages of the spool in a folder.
//
// The folder holds a lock file, the subfolder failed, and files named SEQUENCE-ID.buf. The sequence
// orders the files and the id is random. A process appends only to a file that it has created, and
// a file does not change any more once it is being read. A file is a series of records, one for
// each message, with little-endian numbers:
//
//	4  marker: FF 'Q' 'S' and the version of the format, 1
//	4  length of the body
//	4  CRC-32C of the body
//	4  hash of the tenant, the queue and the partition
//	8  time of the push, in milliseconds since 1970
//	1  flags: 1 if the body is an envelope of services/internal/envelope
//	4  CRC-32C of the file's id and the fields above
//	   body: tenant (16), message id (16), fence (8), flags (1; 2 if its queue encrypts), trace id (16, with flag 1), then
//	   queue, partition, transaction id, producer and headers, each after its length as a uvarint,
//	   and the payload
//
// After damage, a reader searches for the next marker with a valid header, so it loses only the
// damaged records. The file's id in the checksum keeps a payload from passing for a record.
//
// The folder also holds state.json and the subfolders suspended/TENANT. A file there has the same format, and
// holds one tenant's records from one file of the main folder. Its id begins like the id of that source.
//
// No write-ahead log library fits. tidwall/wal has no checksums and rejects a file with a torn
// record. hashicorp/raft-wal checks only the last batch of the last file. The journal format of
// LevelDB drops the rest of a 32 KiB block after a damaged record, and has no byte position from
// which a reader can continue.
package disk
