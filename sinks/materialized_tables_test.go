package sinks

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/waltz"
)

// stockFile has the tables under the views that are tested. A transaction has lists of rows to write, and of
// keys to delete before that.
const stockFile = `sink: stock
target: sqlite:///nowhere.db
source:
  record:
    items: [{ id: int64, g: "int64?", n: "int32?", name: "text(20)?", note: "text?", price: "decimal(8,2)?", ratio: "float64?", born: "date?" }]
    tags: [{ name: text(20), g: "int64?", n: "int64?", note: "text?" }]
    parts: [{ id: int64, name: text(20), n: "int64?", price: "decimal(8,2)?", ratio: "float64?", born: "date?" }]
    totals: [{ g: int64, n: int64, price: "decimal(8,2)", born: date }]
    drop_items: [{ id: int64 }]
    drop_tags: [{ name: text(20) }]
    drop_parts: [{ id: int64, name: text(20) }]
views:
  - table: items
    key: { id: r.id }
    rules:
      - { each: { r: d.drop_items }, delete: true, missing: ignore, continue: true }
      - { each: { r: d.items }, set: { g: r.g, n: r.n, name: r.name, note: r.note, price: r.price, ratio: r.ratio, born: r.born } }
  - table: tags
    key: { name: r.name }
    rules:
      - { each: { r: d.drop_tags }, delete: true, missing: ignore, continue: true }
      - { each: { r: d.tags }, set: { g: r.g, n: r.n, note: r.note } }
  - table: parts
    key: { id: r.id, name: r.name }
    rules:
      - { each: { r: d.drop_parts }, delete: true, missing: ignore, continue: true }
      - { each: { r: d.parts }, set: { n: r.n, price: r.price, ratio: r.ratio, born: r.born } }
  - table: totals
    each: { r: d.totals }
    key: { g: r.g }
    add: { n: r.n, price: r.price }
    count: hits
    max: { born: r.born }
derived:
`

// stockTable is a table of stockFile.
type stockTable struct {
	name        string
	key, others []string
}

// The last one is the table of sums.
var stockTables = []stockTable{
	{"items", []string{"id"}, []string{"g", "n", "name", "note", "price", "ratio", "born"}},
	{"tags", []string{"name"}, []string{"g", "n", "note"}},
	{"parts", []string{"id", "name"}, []string{"n", "price", "ratio", "born"}},
	{"totals", []string{"g"}, []string{"n", "price", "born", "hits"}},
}

// stockWith returns the sink file with materialized views, each given as "name: SQL".
func stockWith(views ...string) string {
	file := stockFile
	for _, v := range views {
		name, query, _ := strings.Cut(v, ": ")
		file += derivedView{name, query, true}.entry()
	}
	return file
}

// failingWithItsViews returns a file in which a SELECT that fails is an error of the batch.
func failingWithItsViews(file string) string {
	return strings.Replace(file, "\nsource:", "\nerrors: { views: fail }\nsource:", 1)
}

func (v derivedView) entry() string {
	return fmt.Sprintf("  - view: %s\n    materialized: %t\n    sql: |-\n      %s\n", v.View, v.Materialized, v.SQL)
}

type stockRow = map[string]any

// stockChange is a transaction: the lists of the record that are not empty.
type stockChange map[string][]stockRow

func (c stockChange) transaction() waltz.Transaction {
	record := stockChange{"items": {}, "tags": {}, "parts": {}, "totals": {}, "drop_items": {}, "drop_tags": {}, "drop_parts": {}}
	maps.Copy(record, c)
	return jsonTransaction(record)
}

func jsonTransaction(record any) waltz.Transaction {
	data, err := json.Marshal(record)
	if err != nil {
		panic(err)
	}
	return waltz.Transaction{Header: 1, Data: data}
}

// commit applies transactions as one batch of the first partition, and compares.
func (s *judgedSink) commit(all ...stockChange) {
	s.Helper()
	var batch []waltz.Transaction
	for _, c := range all {
		batch = append(batch, c.transaction())
	}
	s.apply(batch)
}

// stockDrawer draws changes of the tables. It knows their rows, so that an update can change one column.
type stockDrawer struct {
	*drawer
	partitions int
	rows       map[string][]stockRow
	long       string // the beginning of long texts
}

func newStockDrawer(d *drawer, partitions int) *stockDrawer {
	return &stockDrawer{d, partitions, map[string][]stockRow{}, strings.Repeat("x", 4999)}
}

// noise returns a long text that does not fit into an index of PostgreSQL, even if it is compressed.
func (d *drawer) noise() string {
	const signs = "0123456789!#()*+-./:;=@^_|~"
	text := []byte("x")
	for len(text) < 4999 {
		text = append(text, signs[d.IntN(len(signs))])
	}
	return string(text)
}

// cell draws from few values, so that joins find partners and groups have several rows.
func (d *stockDrawer) cell(column string) any {
	switch column {
	case "id":
		return oneOf(d.drawer, d.IntN(4), d.IntN(14))
	case "g":
		return d.IntN(4)
	case "n":
		return d.IntN(6) - 2
	case "name":
		return oneOf(d.drawer, "a", "a", "a", "A", "A", "a ", "a ", "b", "", "O'Neil", `"?"`, `b\`, "😀", "😁", "null")
	case "note":
		return oneOf(d.drawer, d.long+"a", d.long+"b", d.long+"A", "a", "a", "A", "a ", "b", "😀")
	case "price":
		return oneOf(d.drawer, "0", "0.10", "0.20", "-0.30", "1", "2.50", "19.99")
	case "ratio":
		return oneOf(d.drawer, 0, 0.1, 0.2, -0.3, 1.0/3, 7.25)
	}
	return oneOf(d.drawer, "1969-12-31", "2024-02-29", "2026-01-01", "2026-01-02")
}

func (d *stockDrawer) cellOrNull(column string) any {
	if d.IntN(6) == 0 {
		return nil
	}
	return d.cell(column)
}

func (t stockTable) keyOf(row stockRow) stockRow {
	key := stockRow{}
	for _, column := range t.key {
		key[column] = row[column]
	}
	return key
}

// owner returns the only partition that may write a row.
func (d *stockDrawer) owner(t stockTable, row stockRow) int {
	return int(crc32.ChecksumIEEE(fmt.Append(nil, t.name, t.keyOf(row)))>>8) % d.partitions
}

// change draws a transaction of a partition.
func (d *stockDrawer) change(p int) stockChange {
	c := stockChange{}
	for n := oneOf(d.drawer, 1, 1, 2, 5); n > 0; {
		t := stockTables[oneOf(d.drawer, 0, 0, 0, 1, 1, 2, 2, 3)]
		if t.name == "totals" {
			c[t.name] = append(c[t.name], stockRow{"g": d.cell(oneOf(d.drawer, "g", "id")), "n": d.cell("n"), "price": d.cell("price"), "born": d.cell("born")})
			n--
			continue
		}
		row, rows := stockRow{}, d.rows[t.name]
		for _, column := range t.key {
			row[column] = d.cell(column)
		}
		if len(rows) > 0 && d.IntN(3) == 0 {
			row = t.keyOf(oneOf(d.drawer, rows...))
		}
		if d.owner(t, row) == p {
			d.changeRow(c, t, row)
			n--
		}
	}
	return c
}

func (d *stockDrawer) changeRow(c stockChange, t stockTable, key stockRow) {
	sameKey := func(row stockRow) bool { return maps.Equal(t.keyOf(row), key) }
	rows, row := d.rows[t.name], stockRow{}
	for _, column := range t.others {
		row[column] = d.cellOrNull(column)
	}
	old, way := slices.IndexFunc(rows, sameKey), d.IntN(10)
	switch {
	case way < 4 && old >= 0: // one column changes, or none
		column := oneOf(d.drawer, t.others...)
		row = maps.Clone(rows[old])
		row[column] = d.cellOrNull(column)
	case way == 4 && len(rows) > 0: // a duplicate of another row
		row = maps.Clone(oneOf(d.drawer, rows...))
	case way > 6: // a delete; with 7, the key comes back at once
		c["drop_"+t.name] = append(c["drop_"+t.name], key)
		c[t.name] = append([]stockRow{}, slices.DeleteFunc(c[t.name], sameKey)...)
	}
	d.rows[t.name] = slices.DeleteFunc(rows, sameKey)
	if way < 8 {
		maps.Copy(row, key)
		c[t.name], d.rows[t.name] = append(c[t.name], row), append(d.rows[t.name], row)
	}
}

// batch draws n transactions, and returns those of each partition.
func (d *stockDrawer) batch(n int) [][]waltz.Transaction {
	batch := make([][]waltz.Transaction, d.partitions)
	for range n {
		p := d.IntN(d.partitions)
		batch[p] = append(batch[p], d.change(p).transaction())
	}
	return batch
}

// emptying returns a batch that deletes all rows of some tables.
func (d *stockDrawer) emptying(tables ...stockTable) [][]waltz.Transaction {
	batch := make([][]waltz.Transaction, d.partitions)
	for p := range batch {
		c := stockChange{}
		for _, t := range tables {
			for _, row := range d.rows[t.name] {
				if d.owner(t, row) == p {
					c["drop_"+t.name] = append(c["drop_"+t.name], t.keyOf(row))
				}
			}
		}
		batch[p] = append(batch[p], c.transaction())
	}
	for _, t := range tables {
		delete(d.rows, t.name)
	}
	return batch
}
