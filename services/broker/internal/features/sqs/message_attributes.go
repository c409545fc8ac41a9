package sqs

import (
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	maxAttributes     = 10
	maxAttributeChars = 256 // of a name, and of a type
	// maxTraceBytes keeps the trace header within the limit on headers, whatever it contains.
	maxTraceBytes = 2048

	stringType  = "String"
	traceHeader = "AWSTraceHeader"
	allNames    = "All"
)

var numberPattern = regexp.MustCompile(`^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?$`)

func (a Attribute) binary() bool { return strings.HasPrefix(a.DataType, "Binary") }

func validAttributeName(name string) bool {
	if len(name) > maxAttributeChars {
		return false
	}
	parts := strings.Split(name, ".")
	reserved := len(parts) > 1 && (strings.EqualFold(parts[0], "AWS") || strings.EqualFold(parts[0], "Amazon"))
	return !reserved && !slices.ContainsFunc(parts, func(part string) bool { return !validName(part, maxAttributeChars) })
}

func checkAttribute(name string, a Attribute) error {
	kind, label, labeled := strings.Cut(a.DataType, ".")
	var problem string
	switch {
	case !validAttributeName(name):
		problem = "its name must have up to 256 letters, digits, hyphens, underscores and single inner dots, and must not begin with AWS. or Amazon"
	case kind != stringType && kind != "Number" && kind != "Binary", labeled && label == "", !validText(label), utf8.RuneCountInString(a.DataType) > maxAttributeChars:
		problem = "its DataType must be String, Number or Binary, optionally with a dot and a label, in up to 256 characters"
	case a.binary() && (len(a.BinaryValue) == 0 || a.StringValue != ""):
		problem = "its type needs a non-empty BinaryValue and no StringValue"
	case !a.binary() && (a.StringValue == "" || len(a.BinaryValue) > 0):
		problem = "its type needs a non-empty StringValue and no BinaryValue"
	case !validText(a.StringValue):
		problem = "its value may contain only " + textCharacters
	case kind == "Number" && !numberPattern.MatchString(a.StringValue):
		problem = "its value must be a decimal number"
	default:
		return nil
	}
	return InvalidParameterValue.Errorf("The message attribute %.300q is invalid: %s.", name, problem)
}

func checkAttributes(attributes map[string]Attribute) error {
	if len(attributes) > maxAttributes {
		return InvalidParameterValue.Errorf("The message has %d attributes, and at most %d are allowed.", len(attributes), maxAttributes)
	}
	for name, a := range attributes {
		if err := checkAttribute(name, a); err != nil {
			return err
		}
	}
	return nil
}

func checkSystemAttributes(attributes map[string]Attribute) error {
	for name, a := range attributes {
		if name != traceHeader || a.DataType != stringType || len(a.StringValue) > maxTraceBytes {
			return InvalidParameterValue.Errorf("The message system attribute %.300q is invalid: only %s is allowed, as a String of up to %d bytes.",
				name, traceHeader, maxTraceBytes)
		}
	}
	return checkAttributes(attributes)
}

// selectAttributes returns the attributes that a receive asks for.
func selectAttributes(attributes map[string]Attribute, names []string) map[string]Attribute {
	maps.DeleteFunc(attributes, func(name string, _ Attribute) bool {
		return !slices.ContainsFunc(names, func(asked string) bool {
			prefix, wildcard := strings.CutSuffix(asked, ".*")
			return asked == allNames || asked == "*" || asked == name || wildcard && strings.HasPrefix(name, prefix)
		})
	})
	return attributes
}

func checksum(data []byte) string {
	sum := md5.Sum(data)
	return hex.EncodeToString(sum[:])
}

// attributesChecksum returns the MD5 that the AWS SDKs verify, or "" if there are no attributes.
func attributesChecksum(attributes map[string]Attribute) string {
	if len(attributes) == 0 {
		return ""
	}
	withLength := func(dst []byte, s string) []byte {
		return append(binary.BigEndian.AppendUint32(dst, uint32(len(s))), s...)
	}
	var data []byte
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		a := attributes[name]
		if data = withLength(withLength(data, name), a.DataType); a.binary() {
			data = withLength(append(data, 2), string(a.BinaryValue))
		} else {
			data = withLength(append(data, 1), a.StringValue)
		}
	}
	return checksum(data)
}
