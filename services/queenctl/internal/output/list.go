package output

import (
	"errors"

	"github.com/tidwall/gjson"
)

// alignedRows is the number of rows from which a table takes the widths of its columns. Later rows
// are printed as they arrive.
const alignedRows = 1000

// List prints values one by one, as the rows of a table or the elements of an array. Its memory is
// bounded in every format but jsonpath, which needs the whole array. It is for one goroutine.
type List struct {
	p     *Printer
	table *table
	count int
	array []byte // for jsonpath
}

// List starts a list, which the caller must close.
func (p *Printer) List(columns ...Column) *List {
	return &List{p: p, table: p.newTable(columns)}
}

// Fail ends a list whose source has failed with err, so that what was printed until then is a complete document.
func (l *List) Fail(err error) error {
	if l.count == 0 {
		return err
	}
	return errors.Join(err, l.Close())
}

// Add appends a value.
func (l *List) Add(v any) error {
	value, err := parse(v)
	if err != nil {
		return err
	}
	return l.add(value)
}

func (l *List) add(v Value) error {
	separator := ","
	if l.count++; l.count == 1 {
		separator = "["
	}
	switch l.p.format {
	case Table, Wide:
		if l.table.add(v); l.count < alignedRows {
			return nil
		}
		return l.p.write(l.table.flush())
	case JSON:
		text, err := jsonIndented(v, "  ")
		if err != nil {
			return err
		}
		return l.p.write(append([]byte(separator+"\n  "), text...))
	case YAML:
		return l.p.document(gjson.Parse("[" + v.Raw + "]"))
	case JSONPath:
		l.array = append(append(l.array, separator...), v.Raw...)
		return nil
	}
	return l.p.document(v)
}

// Close prints the rest of the list.
func (l *List) Close() error {
	switch {
	case l.p.Tabular():
		return l.p.write(l.table.flush())
	case l.p.format == NDJSON || l.p.format == Raw:
		return nil
	case l.count == 0:
		return l.p.document(gjson.Parse("[]"))
	case l.p.format == JSON:
		return l.p.write([]byte("\n]\n"))
	case l.p.format == JSONPath:
		return l.p.document(gjson.ParseBytes(append(l.array, ']')))
	}
	return nil
}
