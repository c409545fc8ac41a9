package schema

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
)

// object is a database object that a file creates.
type object struct {
	// name is the kind and the qualified name, formatted as in catalogueQuery.
	name string
	// detail must match in addition to the name, for example the checksum of a function body.
	detail string
	// create adds a missing part to an existing table, which CREATE TABLE IF NOT EXISTS would not
	// do.
	create string
}

// These match the statements with which the files create objects. A test compares their matches
// with the catalogue of a fresh database, so that an unrecognised form is noticed.
var (
	functionForm = regexp.MustCompile(`^CREATE (?:OR REPLACE )?FUNCTION ([\w.]+)`)
	tableForm    = regexp.MustCompile(`^CREATE TABLE IF NOT EXISTS ([\w.]+) ?\((.*)`)
	columnForm   = regexp.MustCompile(`^ALTER TABLE ([\w.]+)\s+ADD COLUMN IF NOT EXISTS ((\w+) [^;]*)`)
	sequenceForm = regexp.MustCompile(`CREATE SEQUENCE IF NOT EXISTS ([\w.]+)`)
	indexForm    = regexp.MustCompile(`CREATE (UNIQUE )?INDEX IF NOT EXISTS (\w+) ON (\w+)\.(\w+)`)
	triggerForm  = regexp.MustCompile(`CREATE TRIGGER (\w+) [^;]*? ON ([\w.]+) [^;]*?EXECUTE FUNCTION ([\w.]+)`)
	identityForm = regexp.MustCompile(`ALTER TABLE ([\w.]+) REPLICA IDENTITY`)

	tableConstraintForm = regexp.MustCompile(`^(?:CONSTRAINT \w+ )?(?:(PRIMARY KEY|UNIQUE)[A-Z ]*\(([^)]*)\)|CHECK\b)`)
	columnKeyForm       = regexp.MustCompile(`\b(PRIMARY KEY|UNIQUE)\b`)
	referenceForm       = regexp.MustCompile(`REFERENCES ([\w.]+) \(\w+\)(?: ON DELETE CASCADE)?`)
	defaultForm         = regexp.MustCompile(` DEFAULT ('[^']*'|[-\w.]+(?:\(\))?)(?: [A-Z]|$)`)
	volatilityForm      = regexp.MustCompile(`\b(?:IMMUTABLE|STABLE)\b`)
)

// inventory lists the objects that a file creates, in order.
func inventory(text string) ([]object, error) {
	var objects []object
	s := scanner{text: text}
	for {
		statement, word, err := s.next()
		if err != nil || statement == "" {
			return objects, err
		}
		flat, body, err := flatten(statement)
		if err == nil && word == "DO" {
			flat, _, err = flatten(body)
		}
		if err != nil {
			return nil, err
		}
		if m := functionForm.FindStringSubmatch(flat); m != nil {
			objects = append(objects, object{name: "function " + m[1], detail: functionDetail(flat, body)})
		} else if m := tableForm.FindStringSubmatch(flat); m != nil {
			objects = append(objects, object{name: "table " + m[1]})
			objects = append(objects, tableParts(m[1], elements(m[2]))...)
		} else if m := columnForm.FindStringSubmatch(flat); m != nil {
			objects = append(objects, tableParts(m[1], m[2:3])...)
		} else {
			objects = append(objects, otherObjects(flat)...)
		}
	}
}

// functionDetail returns the checksum of a function's body and the attributes that affect its
// behaviour.
func functionDetail(head, body string) string {
	detail := fmt.Sprintf("%x", sha256.Sum256([]byte(body)))
	if volatility := volatilityForm.FindString(head); volatility != "" {
		detail += " " + volatility
	}
	for _, attribute := range []string{" STRICT", " SECURITY DEFINER", " SET search_path = pg_catalog, pg_temp"} {
		if strings.Contains(head, attribute) {
			detail += attribute
		}
	}
	return detail
}

// tableParts lists the columns, defaults and keys in the elements of a table definition.
func tableParts(table string, definition []string) []object {
	var objects []object
	alter := "ALTER TABLE " + table + " "
	key := func(kind, columns, clause string) {
		columns = strings.ReplaceAll(strings.TrimSpace(columns), `"`, "")
		objects = append(objects, object{
			name: fmt.Sprintf("%s (%s) of %s", strings.ToLower(kind), columns, table), create: alter + "ADD " + clause,
		})
	}
	for _, element := range definition {
		if m := tableConstraintForm.FindStringSubmatch(element); m != nil {
			if m[1] != "" {
				key(m[1], m[2], element)
			}
			continue
		}
		column, _, _ := strings.Cut(element, " ")
		name := table + "." + strings.Trim(column, `"`)
		// A dropped column is not restored, because its default would be mistaken for the lost
		// values.
		objects = append(objects, object{name: "column " + name})
		if m := defaultForm.FindStringSubmatch(element); m != nil {
			objects = append(objects, object{name: "default of " + name, create: alter + "ALTER " + column + " SET DEFAULT " + m[1]})
		}
		if kind := columnKeyForm.FindString(element); kind != "" {
			key(kind, column, kind+" ("+column+")")
		}
		if reference := referenceForm.FindString(element); reference != "" {
			key("FOREIGN KEY", column, "FOREIGN KEY ("+column+") "+reference)
		}
	}
	return objects
}

// otherObjects finds sequences, indexes, triggers and replica identities, in a statement
// or anywhere in the body of a DO block.
func otherObjects(flat string) []object {
	var objects []object
	for _, m := range sequenceForm.FindAllStringSubmatch(flat, -1) {
		objects = append(objects, object{name: "sequence " + m[1]})
	}
	for _, m := range indexForm.FindAllStringSubmatch(flat, -1) {
		objects = append(objects, object{name: "index " + m[3] + "." + m[2], detail: m[1] + m[4]})
	}
	for _, m := range triggerForm.FindAllStringSubmatch(flat, -1) {
		objects = append(objects, object{name: "trigger " + m[1] + " on " + m[2], detail: m[3]})
	}
	for _, m := range identityForm.FindAllStringSubmatch(flat, -1) {
		objects = append(objects, object{name: "replica identity of " + m[1]})
	}
	return objects
}

// elements splits a list at its top-level commas, up to the closing parenthesis.
func elements(list string) []string {
	var parts []string
	from, depth, quoted := 0, 0, false
	for i, c := range list {
		switch {
		case c == '\'':
			quoted = !quoted
		case quoted:
		case c == '(' || c == '[':
			depth++
		case depth > 0 && (c == ')' || c == ']'):
			depth--
		case depth == 0 && (c == ',' || c == ')'):
			parts, from = append(parts, strings.TrimSpace(list[from:i])), i+1
			if c == ')' {
				return parts
			}
		}
	}
	return parts
}

// flatten puts SQL on one line, with single spaces and no comments. A dollar-quoted body is removed
// and returned unchanged.
func flatten(text string) (flat, body string, err error) {
	var b strings.Builder
	for s := (scanner{text: text}); s.pos < len(text) && err == nil; {
		from := s.pos
		switch rest := text[from:]; {
		case strings.HasPrefix(rest, "--"):
			s.skipPast("\n")
			b.WriteByte(' ')
		case strings.HasPrefix(rest, "/*"):
			err = s.comment()
			b.WriteByte(' ')
		default:
			_, err = s.token()
			if token := text[from:s.pos]; err == nil && len(token) > 1 && token[0] == '$' {
				tag := strings.IndexByte(token[1:], '$') + 2
				body = token[tag : len(token)-tag]
			} else {
				b.WriteString(token)
			}
		}
	}
	return strings.Join(strings.Fields(b.String()), " "), body, err
}
