package sqs

import (
	"strings"
	"unicode/utf8"
)

const (
	maxNameChars = 80
	maxIDChars   = 128
	fifoSuffix   = ".fifo"
)

// validName reports whether s has 1 to limit letters, digits, hyphens and underscores.
func validName(s string, limit int) bool {
	return s != "" && len(s) <= limit && !strings.ContainsFunc(s, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_'
	})
}

func validQueueName(name string) bool {
	return len(name) <= maxNameChars && validName(strings.TrimSuffix(name, fifoSuffix), maxNameChars)
}

// checkID validates an optional group, deduplication or attempt id.
func checkID(parameter string, id *string) error {
	if id != nil && (*id == "" || len(*id) > maxIDChars || strings.ContainsFunc(*id, func(r rune) bool { return r < '!' || r > '~' })) {
		return InvalidParameterValue.Errorf("Value %.200q for parameter %s is invalid: it must have 1 to %d ASCII letters, digits and punctuation marks.",
			*id, parameter, maxIDChars)
	}
	return nil
}

// textCharacters describes validText.
const textCharacters = "tab, line feed, carriage return, U+0020 to U+D7FF, U+E000 to U+FFFD and U+10000 to U+10FFFF"

// validText reports whether XML can hold s.
func validText(s string) bool {
	for _, r := range s {
		if r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == 0xFFFE || r == 0xFFFF {
			return false
		}
	}
	return utf8.ValidString(s)
}

func (s *Service) arn(queue string) string {
	return "arn:aws:sqs:" + s.region + ":" + Account + ":" + queue
}

// nameInARN returns the queue that an ARN names, in any region and account, or "" if it is not the ARN of a queue.
func nameInARN(arn string) string {
	if parts := strings.SplitN(arn, ":", 6); len(parts) == 6 && parts[0] == "arn" && parts[2] == "sqs" && validQueueName(parts[5]) {
		return parts[5]
	}
	return ""
}

func isFIFO(queue string) bool { return strings.HasSuffix(queue, fifoSuffix) }
