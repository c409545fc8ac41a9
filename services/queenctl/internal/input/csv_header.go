package input

import (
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

// skipHeader reports whether a row repeats the header, as it does where files were joined. The rows
// after it have its order of columns.
func (c *csvReader) skipHeader(r row) bool {
	if len(c.columns) > 1 && len(r.fields) <= 2 && strings.Join(r.fields, string(c.rows.delimiter)) == "sep="+string(c.rows.delimiter) {
		return true
	}
	if columns := c.columnsNamed(r.fields); len(columns) > 1 { // a single field may well be a value
		c.warnOnce("line %d repeats the header; it is left out, as are further repetitions", r.line)
		c.columns, c.headerLine = columns, r.line
		return true
	}
	for i, column := range c.columns[:min(len(c.columns), len(r.fields))] {
		if column.name != "" && column.name == strings.TrimSpace(r.fields[i]) {
			c.warnOnce("line %d is pushed, but its value %.40q is also the name of its column; check that line %d is a header and this line is not",
				r.line, column.name, c.headerLine)
		}
	}
	return false
}

// columnsNamed returns the columns in the order of the names, or nil unless those name each column once.
func (c *csvReader) columnsNamed(names []string) []column {
	var columns []column
	left := c.columns
	for _, name := range names {
		if name = strings.TrimSpace(name); name == "" {
			columns = append(columns, column{})
			continue
		}
		i := slices.IndexFunc(left, func(c column) bool { return strings.EqualFold(c.name, name) })
		if i < 0 {
			return nil
		}
		columns, left = append(columns, left[i]), slices.Concat(left[:i], left[i+1:])
	}
	if slices.ContainsFunc(left, column.named) {
		return nil
	}
	return columns
}

// warnOnce reports only the first warning of each format.
func (c *csvReader) warnOnce(format string, args ...any) {
	if c.warnf != nil && !slices.Contains(c.warned, format) {
		c.warned = append(c.warned, format)
		c.warnf(format, args...)
	}
}
