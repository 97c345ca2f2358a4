package samples

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json/jsontext"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/waltz"
)

// link is a transaction of a chain.
type link struct {
	step
	kind    *model.Kind
	data    []byte
	request waltz.RequestID
	time    time.Time
}

func newLink(k *model.Kind, fence int, c *waltz.Committed) *link {
	at := replay.Position{Partition: c.Partition, ID: c.ID}
	return &link{step: step{at, fence}, kind: k, data: bytes.Clone(c.Data), request: c.RequestID(), time: c.Time}
}

func (l *link) function() replay.Function { return replay.Function{Kind: l.kind, Fence: l.fence} }

// chain is the transactions of a sample. Nobody changes it.
type chain []*link

func (c chain) last() *link { return c[len(c)-1] }

// change is what a transaction does to one row.
type change struct {
	model.RowID
	needs         model.Need // of its first write
	before, after rowtype.Row
}

// lacksRow reports whether the chain has no row for an Update, so that only the key is sampled.
func (c *change) lacksRow() bool {
	return c.needs == model.NeedsExisting && c.before == rowtype.Missing
}

// outcome is what the last transaction of a chain does.
type outcome struct {
	parsed  *model.Parsed
	changes []*change
	failed  bool     // a function or the codec has failed, for any transaction of the chain
	unknown []string // fields of the chain that the program lacks
}

// evaluate applies a chain to empty tables.
func (c chain) evaluate() *outcome {
	o := &outcome{}
	rows := map[model.RowID]rowtype.Row{}
	standIns := map[*model.Subject]rowtype.Row{}
	for _, l := range c {
		var err error
		o.parsed, err = replay.Parse(l.function(), &waltz.Committed{Header: l.kind.Header, Data: bytes.Clone(l.data)})
		o.failed = o.failed || err != nil || o.parsed.Err != nil
		o.unknown = append(o.unknown, o.parsed.Found.Unknown...)
		o.apply(rows, standIns)
		for _, ch := range o.changes {
			rows[ch.RowID] = ch.after
			standIns[ch.Of] = cmp.Or(standIns[ch.Of], ch.after)
		}
	}
	return o
}

// apply computes the changes of the parsed transaction. An Update without any row keeps the row missing.
func (o *outcome) apply(rows map[model.RowID]rowtype.Row, standIns map[*model.Subject]rowtype.Row) {
	o.changes = nil
	byRow := map[model.RowID]*change{}
	for i := range o.parsed.Writes {
		w := &o.parsed.Writes[i]
		ch := byRow[w.ID()]
		if ch == nil {
			ch = &change{RowID: w.ID(), needs: w.Needs}
			switch w.Needs {
			case model.NeedsMissing:
			case model.NeedsExisting:
				ch.before = cmp.Or(rows[w.ID()], standIns[w.Of])
			default:
				ch.needs = model.NeedsAny // an index changes the need of a Put
				ch.before = rows[w.ID()]
			}
			ch.after = ch.before
			byRow[w.ID()] = ch
			o.changes = append(o.changes, ch)
		}
		if w.Needs != model.NeedsExisting || ch.after != rowtype.Missing {
			var err error
			ch.after, err = w.Apply(ch.after)
			o.failed = o.failed || err != nil
		}
	}
	// A function may range over a map.
	slices.SortFunc(o.changes, func(a, b *change) int {
		return cmp.Or(cmp.Compare(a.Of.Name(), b.Of.Name()), cmp.Compare(a.Key, b.Key))
	})
}

// aspect is a part of an outcome that is compared on its own.
type aspect int

const (
	keys     aspect = iota // the rows that are named, and whether they must exist
	required               // the columns that can't be null
	nullable
	aspects
)

const hashBytes = 3

// digests has a hash of the declarations and a hash of the result, for each aspect.
type digests [aspects * 2 * hashBytes]byte

func (d *digests) declared(a aspect) []byte { return d[2*a*hashBytes:][:hashBytes] }
func (d *digests) result(a aspect) []byte   { return d[(2*a+1)*hashBytes:][:hashBytes] }

// contradicts reports whether equal declarations have different results.
func (d *digests) contradicts(other *digests, a aspect) bool {
	return bytes.Equal(d.declared(a), other.declared(a)) && !bytes.Equal(d.result(a), other.result(a))
}

// digestFormat must change with what is hashed. Older samples then seem to have other declarations.
const digestFormat = "1"

// digest hashes an outcome of the chain.
func (c chain) digest(o *outcome) (d digests) {
	common := append([]string{digestFormat, runtime.GOARCH, registry.ZoneName(time.Local)}, o.unknown...)
	for a := range aspects {
		copy(d.declared(a), c.hash(slices.Concat(common, c.declarations(a))))
		copy(d.result(a), c.hash(o.results(a)))
	}
	return d
}

// hash sorts some lines, and hashes them with a salt that only the log has.
func (c chain) hash(lines []string) []byte {
	var salt []byte
	for _, l := range c {
		salt = fmt.Appendf(salt, "%x %d ", l.request[:], l.time.UnixMicro())
	}

	slices.Sort(lines)
	sum := sha256.Sum256(slices.Concat(salt, []byte(strings.Join(lines, "\n"))))
	return sum[:hashBytes]
}

// declarations lists what may change a result although no function was edited.
func (c chain) declarations(a aspect) (lines []string) {
	for _, l := range c {
		k := l.kind
		if !k.JSON && (k.FromNowOn || k.Follows || len(k.Ignoring) > 0) {
			lines = append(lines, fmt.Sprint(len(k.Shape.Fields)))
		}
		for _, s := range k.Subjects {
			if s.Table == nil {
				continue
			}
			lines = append(lines, k.Name+" "+s.Name())
			for _, column := range s.Table.Rows.Columns {
				if a == nullable || a == required && !column.Type.Null {
					lines = append(lines, s.Name()+"."+column.Name+" "+column.Type.String())
				}
			}
		}
	}
	return lines
}

func (o *outcome) results(a aspect) (lines []string) {
	if a == required && o.failed {
		return []string{"failed"}
	}
	for _, ch := range o.changes {
		row := fmt.Sprintf("%s %x", ch.Of.Name(), ch.Key)
		if a == keys {
			lines = append(lines, fmt.Sprint(row, ch.needs == model.NeedsMissing, ch.needs == model.NeedsExisting))
			continue
		}
		lines = append(lines, fmt.Sprint(row, ch.after == rowtype.Missing))
		rows := ch.Of.Table.Rows
		for i, cell := range rows.Cells(nil, ch.Key, ch.after) {
			if column := rows.Columns[i]; column.Type.Null == (a == nullable) && !cell.Null {
				lines = append(lines, fmt.Sprintf("%s %s %d %x", row, column.Name, cell.Int, canonical(cell.Text)))
			}
		}
	}
	return lines
}

// canonical hides how a version of Go writes the JSON of a column.
func canonical(text string) string {
	structured := strings.HasPrefix(text, "{") || strings.HasPrefix(text, "[")
	if value := jsontext.Value(text); structured && value.Canonicalize() == nil {
		return string(value)
	}
	return text
}

// varies reports whether one of some further evaluations has other digests.
func (c chain) varies(d digests, evaluations int) bool {
	for range evaluations {
		if c.digest(c.evaluate()) != d {
			return true
		}
	}
	return false
}

// readsClock reports whether a result has the present second, minute, hour or day, although the chain is older.
func (c chain) readsClock() bool {
	began := time.Now()
	o := c.evaluate()
	layouts := map[time.Duration]string{time.Second: time.TimeOnly, time.Minute: "15:04", time.Hour: "2006-01-02T15", 24 * time.Hour: time.DateOnly}
	for _, now := range []time.Time{began, time.Now()} {
		for unit, layout := range layouts {
			if at := now.Truncate(unit); at.After(c.last().time) && o.hasTime(at, now.Format(layout), now.UTC().Format(layout)) {
				return true
			}
		}
	}
	return false
}

func (o *outcome) hasTime(at time.Time, local, utc string) bool {
	numbers := []int64{at.Unix(), at.UnixMilli(), at.UnixMicro()}
	if day := int64(24 * 60 * 60); at.Unix()%day == 0 {
		numbers = append(numbers, at.Unix()/day)
	}
	for _, ch := range o.changes {
		for _, cell := range ch.Of.Table.Rows.Cells(nil, ch.Key, ch.after) {
			if slices.Contains(numbers, cell.Int) || strings.Contains(cell.Text, local) || strings.Contains(cell.Text, utc) {
				return true
			}
		}
	}
	return false
}
