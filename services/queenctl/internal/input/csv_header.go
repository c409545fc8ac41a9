package input

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var (
	// valuePattern matches what is usual in a row and rare as the name of a column.
	valuePattern = regexp.MustCompile(`(?i)^(` + strings.Join([]string{
		`\PL*\d\PL*`,                // a number, an amount, a date or a phone number
		`\d{4}-\d\d-\d\d[t ]\d.*`,   // a time
		`[\da-f]{8}-[\da-f-]{27}`,   // a UUID
		`\S+@\S+\.\S+`, `\w+://\S+`, // an address
		`true|false`,
	}, "|") + `)$`)
	// phrasePattern matches values with words. A column such as "2024 sales" matches too, so the field
	// below it must also match.
	phrasePattern = regexp.MustCompile(`^(` + strings.Join([]string{
		`\d[\d.,]*[ -]?\pL.*`,     // 12 kg, 5 Jan 2024 or 12 Main St
		`[A-Z]{3} \d[\d.,]*`,      // EUR 12.50
		`\pL+\.? \d\d?,? \d{4}.*`, // Jan 5, 2024
	}, "|") + `)$`)
	digits = regexp.MustCompile(`\d+`)
)

const missingHeader = "line %d is read as the header, but %.40q looks like a value; if the line is a row, " +
	"it is not pushed and the messages have wrong keys, so put a line with the column names above it"

// checkHeader warns if a column's name looks like a value, or like its field in the first row, which
// may be empty.
func (c *csvReader) checkHeader(first []string) {
	for i, column := range c.columns {
		likeField := i < len(first) && sameForm(column.name, strings.TrimSpace(first[i]))
		if likeField || valuePattern.MatchString(column.name) {
			c.warnOnce(missingHeader, c.headerLine, column.name)
			return
		}
	}
}

// sameForm reports whether two texts differ only in their digits, or are both values with words.
func sameForm(name, field string) bool {
	return digits.MatchString(name) && digits.ReplaceAllString(name, "0") == digits.ReplaceAllString(field, "0") ||
		phrasePattern.MatchString(name) && phrasePattern.MatchString(field)
}

// checkRow never takes a row for another header. An exact copy of the header, as where files were joined, is as likely
// a mistake as data, so the user must decide.
func (c *csvReader) checkRow(r row) error {
	if slices.Equal(r.fields, c.header.fields) && slices.Equal(r.quoted, c.header.quoted) {
		return fmt.Errorf("the row repeats the header on line %d; remove it or, if it is data, quote it differently", c.headerLine)
	}
	for i, column := range c.columns[:min(len(c.columns), len(r.fields))] {
		// The first field is enough to notice a header with another order.
		if column.isNamed(r.fields[i]) || column.isNamed(r.fields[0]) {
			c.warnOnce("line %d is pushed, but its value %.40q is also the name of a column; check that line %d is a header and this line is not",
				r.line, column.name, c.headerLine)
		}
	}
	return nil
}

// warnOnce reports only the first warning of each format.
func (c *csvReader) warnOnce(format string, args ...any) {
	if c.warnf != nil && !slices.Contains(c.warned, format) {
		c.warned = append(c.warned, format)
		c.warnf(format, args...)
	}
}
