package output

import (
	"strconv"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"
	"golang.org/x/text/width"
)

// Column is a column of a table, or a field of an object.
type Column struct {
	Header string
	// Path selects the value in a row, in the syntax of gjson: "messages.pending", "groups.0.name",
	// "groups.#" for a length. Empty selects the row itself.
	Path string
	// Wide limits the column to -o wide.
	Wide bool
	// Format returns the text of a value that is neither missing nor null. The default is Text. The
	// printer escapes the result.
	Format func(Value) string
	// Max is the number of characters after which a cell is cut, except with -o wide. 0 means no limit.
	Max int
	// Color chooses a color by the text of the cell.
	Color func(text string) Color
}

// cell holds text that is already escaped.
type cell struct {
	text  string
	color Color
}

type table struct {
	p       *Printer
	columns []Column
	widths  []int
	rows    [][]cell // not printed yet
}

func (p *Printer) newTable(columns []Column) *table {
	t := &table{p: p, columns: p.visible(columns)}
	if !p.options.NoHeaders {
		var header []cell
		for _, c := range t.columns {
			header = append(header, cell{Escape(c.Header), Bold})
		}
		t.rows = append(t.rows, header)
	}
	return t
}

func (p *Printer) visible(columns []Column) []Column {
	var visible []Column
	for _, c := range columns {
		if !c.Wide || p.format == Wide {
			visible = append(visible, c)
		}
	}
	return visible
}

func (p *Printer) cell(row Value, c Column) cell {
	v := row
	if c.Path != "" {
		v = row.Get(c.Path)
	}
	text := Text(v)
	if c.Format != nil && v.Type != gjson.Null {
		text = c.Format(v)
	}
	// An empty cell would shift the fields for awk and cut.
	if text == "" {
		text = "-"
	}
	result := cell{text: Escape(text)}
	if c.Max > 0 && p.format != Wide {
		result.text = Truncate(result.text, c.Max)
	}
	if c.Color != nil {
		result.color = c.Color(text)
	}
	return result
}

func (t *table) add(v Value) {
	var row []cell
	for _, c := range t.columns {
		row = append(row, t.p.cell(v, c))
	}
	t.rows = append(t.rows, row)
}

// flush returns the text of the rows added since the last call. Columns never become narrower.
func (t *table) flush() []byte {
	for _, row := range t.rows {
		for i, c := range row {
			if i == len(t.widths) {
				t.widths = append(t.widths, 0)
			}
			t.widths[i] = max(t.widths[i], displayWidth(c.text))
		}
	}
	var text []byte
	for _, row := range t.rows {
		for i, c := range row {
			text = append(text, t.p.paint(c.color, c.text)...)
			if i < len(row)-1 {
				text = append(text, strings.Repeat(" ", t.widths[i]-displayWidth(c.text)+2)...)
			}
		}
		text = append(text, '\n')
	}
	t.rows = nil
	return text
}

// describe returns a line with a name and a value for each field.
func (p *Printer) describe(v Value, fields []Column) []byte {
	t := &table{p: p}
	add := func(name string, value cell) {
		if p.options.NoHeaders || name == "" {
			t.rows = append(t.rows, []cell{value})
		} else {
			t.rows = append(t.rows, []cell{{Escape(name) + ":", Bold}, value})
		}
	}
	for _, field := range p.visible(fields) {
		add(field.Header, p.cell(v, field))
	}
	if len(fields) == 0 {
		eachLeaf("", v, func(path string, leaf Value) { add(path, p.cell(leaf, Column{})) })
	}
	return t.flush()
}

// eachLeaf visits the members of objects at any depth. An array is a leaf unless it holds objects.
func eachLeaf(path string, v Value, visit func(path string, leaf Value)) {
	switch {
	case v.IsObject() && v.Raw != "{}":
		if path != "" {
			path += "."
		}
		for key, member := range v.ForEach {
			eachLeaf(path+key.Str, member, visit)
		}
	case v.IsArray() && v.Get("0").IsObject():
		for i, element := range v.Array() {
			eachLeaf(path+"["+strconv.Itoa(i)+"]", element, visit)
		}
	default:
		visit(path, v)
	}
}

// displayWidth returns the number of terminal columns that text takes.
func displayWidth(text string) int {
	n := 0
	for _, r := range text {
		switch kind := width.LookupRune(r).Kind(); {
		case r > unicode.MaxLatin1 && unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf):
		case kind == width.EastAsianWide || kind == width.EastAsianFullwidth:
			n += 2
		default:
			n++
		}
	}
	return n
}
