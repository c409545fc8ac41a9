package wire

import (
	"slices"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"
)

var (
	tenantNames = []string{"tenant", "tenantId"}
	putNames    = NewNames("op", "ns", "key", "value", "ttlSeconds", "forever", "expect", "required").Mistake("version", "expect").Lenient()

	getPrefix = operationKind{word: "getPrefix", names: NewNames("op", "ns", "prefix", "after", "limit", "keysOnly").Lenient(), reserved: tenantNames}
	// These operations on keys are also allowed in a transaction.
	boundedKeyOperations = operationSet{
		{word: "get", names: NewNames("op", "ns", "key").Lenient(), reserved: tenantNames},
		{word: "put", names: putNames, reserved: tenantNames},
		{word: "putIfAbsent", names: putNames, reserved: tenantNames},
		{
			word: "incr", reserved: append([]string{"expect"}, tenantNames...),
			names: NewNames("op", "ns", "key", "delta", "min", "max", "ttlSeconds", "forever", "required").Unsupported("version", `a put with "expect"`).Lenient(),
		},
		{word: "delete", names: NewNames("op", "ns", "key", "expect", "required").Mistake("version", "expect").Strict()},
		{word: "getMany", names: NewNames("op", "ns", "keys").Lenient(), reserved: tenantNames},
	}
	keyOperations = slices.Concat(boundedKeyOperations, operationSet{getPrefix})
	// The duration of a prefix read grows with the number of keys, so transactions do not allow it.
	txKeyOperations = slices.Concat(boundedKeyOperations, operationSet{
		{word: getPrefix.word, rejection: "getPrefix is not allowed in a transaction; POST /api/v1/kv takes it"},
	})

	scheduleNames = NewNames("op", "queue", "timerKey", "partition", "delayMs", "txn", "payload", memberPayloadJSON, "payloadZstd", "encrypted", MemberHeaders, MemberOrdered).
			Mistake(KindTransactionID, "txn").Lenient()
	// Only the server may set these members. The broker and log_timer_fault_v1 reject them.
	serverTimerNames = append([]string{
		"_", "producerSub", "messageId", "deliverAt", "delaySeconds", "attempts", "claimToken", "claimedUntil",
	}, tenantNames...)
	timerOperations = operationSet{
		{word: "schedule", names: scheduleNames, reserved: serverTimerNames},
		{word: "reschedule", names: scheduleNames, reserved: serverTimerNames},
		{word: "cancel", names: NewNames("op", "queue", "timerKey", "partition", "txn").Strict()},
	}
)

// documented reports whether the object has only known members, each with its documented
// spelling and type.
func (f *Fields) documented() bool {
	for i, name := range f.names.known {
		if field := f.fields[i]; field.sent != nil && (string(field.sent) != name || f.converted(name, field.value) != nil) {
			return false
		}
	}
	return len(f.others) == 0
}

// AppendMembers appends every known member except "op", each preceded by a comma, in its documented
// spelling and type.
func (f *Fields) AppendMembers(dst []byte) []byte {
	for i, name := range f.names.known {
		value := f.fields[i].value
		if value == nil || name == "op" {
			continue
		}
		if converted := f.converted(name, value); converted != nil {
			value = converted
		}
		dst = append(append(AppendString(append(dst, ','), name), ':'), value...)
	}
	return dst
}

// converted returns the JSON of a member converted to its documented type. It returns nil if the
// value already has that type, or if it cannot be converted, in which case the database rejects it.
func (f *Fields) converted(name string, value []byte) []byte {
	switch name {
	case "ttlSeconds", "expect", "delta", "min", "max", "limit", "delayMs":
		if value[0] == '"' {
			text, _ := f.Scalar(name)
			return numberOf(text)
		}
	case "forever", "required", "keysOnly", "payloadZstd", "encrypted", MemberOrdered:
		if value[0] != '"' {
			return nil
		}
		if on, ok := f.boolean(name, false); ok {
			return strconv.AppendBool(nil, on)
		}
	case "partition", "txn":
		if jsontext.Value(value).Kind() == '0' {
			return AppendString(nil, string(value))
		}
	}
	return nil
}

// numberOf returns text as a JSON number, or nil if it is not a number. It keeps all digits of a
// large counter.
func numberOf(text string) []byte {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return strconv.AppendInt(nil, n, 10)
	}
	if number := jsontext.Value(text); number.Kind() == '0' && number.IsValid() {
		return number
	}
	return nil
}
