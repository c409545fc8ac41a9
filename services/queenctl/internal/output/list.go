package output

import (
	"errors"
	"iter"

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

// Each prints a sequence as a list. If the sequence fails, what was printed until then is still a
// complete document.
func Each[T any](p *Printer, values iter.Seq2[T, error], columns ...Column) error {
	list := p.List(columns...)
	for v, err := range values {
		if err != nil && list.count == 0 {
			return err
		}
		if err != nil {
			return errors.Join(err, list.Close())
		}
		if err := list.Add(v); err != nil {
			return err
		}
	}
	return list.Close()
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
