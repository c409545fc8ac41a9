// Package wire has the reader of all requests, and the requests and responses of pushes, pops and acks. Features
// build theirs on that reader. The package knows nothing of HTTP servers, engines or databases.
//
// # One reader
//
// Every object and every query is read through Fields, against the Names that its route
// declares. The rules are therefore the same everywhere:
//
//   - A known name may be written in any letter case, in snake_case or in kebab-case. Two
//     spellings with different values are rejected, and so is one member given twice.
//   - A known word may be written in any letter case.
//   - A whole number or a boolean may be a string. A partition or a transaction id may be a
//     number. Times have the forms of ParseTime.
//   - Null means "not given", except for a payload. So does an empty partition, transaction
//     id, group or time.
//   - An unknown name is rejected, with a suggestion if it is one edit away from a known one or listed
//     with Names.Mistake. Lenient names report other unknown ones in Warnings instead. Names that
//     existing clients send are accepted without a warning.
//   - A call that deletes, seeks, purges or replays has strict Names: every unknown name and
//     every empty value is rejected.
//
// Pushes and acks in their usual form are read by a faster parser (simple_reader.go), which falls
// back to Fields for anything else. A fuzz test checks that the two agree.
//
// # JSON
//
//   - A body is one JSON object in UTF-8, with nothing after it. The caller has removed a
//     content encoding and a byte order mark.
//   - A payload is any JSON value. Its bytes are kept exactly as sent, without the blanks around
//     it. Repeated keys, numbers of any size and unpaired surrogate escapes inside it survive.
//   - Payload slices alias the body, which the caller keeps unchanged while it uses them.
//   - A value nested deeper than MaxDepth is rejected, known or not, and so is an array of more
//     than MaxElements items, acknowledgements or operations.
//   - Names of queues, partitions, groups, transactions and leases are limited in length and hold
//     no control characters and no unpaired surrogates; see CheckName. Free text, such as the
//     error of an ack, is never rejected; characters that PostgreSQL cannot store are replaced.
//
// A rejection is an *Error that states the location, the problem and what is allowed.
package wire
