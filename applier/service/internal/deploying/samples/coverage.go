package samples

import (
	"cmp"
	"fmt"
	"math/bits"
	"reflect"
	"slices"
	"strings"
	"unicode"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// coverage chooses samples as a fuzzer keeps inputs: a transaction is worth a sample if it shows a new
// trait, such as another changed column or another status. It lives only in memory.
type coverage struct {
	traits  map[trait][]uint64     // the hashes of the values that a trait has had
	origins map[*model.Table]*link // a transaction that creates a row
	trails  map[model.RowID]chain  // that have made some recent rows
}

type trait struct {
	replay.Function
	name string
}

const (
	valuesMax     = 5 // of a trait. More would fill the samples with IDs
	trailsMax     = 64
	trailLinksMax = 3
	rowsMax       = 8        // of a transaction, whose traits and trails count
	linkBytesMax  = 16 << 10 // a larger transaction is sampled only as the first of its kind
)

func newCoverage() *coverage {
	return &coverage{traits: map[trait][]uint64{}, origins: map[*model.Table]*link{}, trails: map[model.RowID]chain{}}
}

// chainFor returns a chain that ends with a transaction.
func (v *coverage) chainFor(l *link, writes []model.Write) (all chain) {
	var trail chain
	for i := range min(len(writes), rowsMax) {
		w := &writes[i]
		if _, known := w.Result(); known {
			continue
		}
		if own := v.trails[w.ID()]; own != nil && trail == nil {
			trail = own
		} else if origin := v.origins[w.Of.Table]; origin != nil && w.Needs == model.NeedsExisting {
			all = xslices.AppendNew(all, origin)
		}
	}
	return append(xslices.AppendNew(all, trail...), l)
}

// remember keeps a chain for later transactions of its rows.
func (v *coverage) remember(c chain, o *outcome) {
	if len(c) > trailLinksMax || len(c.last().data) > linkBytesMax {
		return
	}
	if len(v.trails) > trailsMax {
		clear(v.trails)
	}
	for _, ch := range o.changes[:min(len(o.changes), rowsMax)] {
		if ch.after == rowtype.Missing {
			delete(v.trails, ch.RowID)
			continue
		}
		v.trails[ch.RowID] = c
		if ch.before == rowtype.Missing {
			v.origins[ch.Of.Table] = cmp.Or(v.origins[ch.Of.Table], c.last())
		}
	}
}

// learn notes the traits of an outcome, and reports whether one is new.
func (v *coverage) learn(f replay.Function, o *outcome) (isNew bool) {
	note := func(name, value string) {
		known := v.traits[trait{f, name}]
		if hash := xxh3.HashString(value); len(known) < valuesMax && !slices.Contains(known, hash) {
			v.traits[trait{f, name}] = append(known, hash)
			isNew = true
		}
	}
	noteCell := func(name string, cell schema.Value) {
		note(name, fmt.Sprint(cell))
		note(name+" class", classOf(cell))
	}
	note("rows", fmt.Sprint(bits.Len(uint(len(o.changes)))))
	if value := reflect.ValueOf(o.parsed.Value); value.Kind() == reflect.Struct {
		for field, content := range value.Fields() {
			noteCell(field.Name, cellOf(content))
		}
	}
	for _, ch := range o.changes[:min(len(o.changes), rowsMax)] {
		rows := ch.Of.Table.Rows
		note(ch.Of.Name()+" write", fmt.Sprint(ch.needs, ch.before == rowtype.Missing, ch.after == rowtype.Missing))
		before := rows.Cells(nil, ch.Key, ch.before)
		for i, cell := range rows.Cells(nil, ch.Key, ch.after) {
			name := ch.Of.Name() + "." + rows.Columns[i].Name
			same := i < len(before) && before[i] == cell
			note(name+" same", fmt.Sprint(same))
			if !same {
				noteCell(name, cell)
			}
		}
	}
	return isNew
}

func cellOf(v reflect.Value) schema.Value {
	switch {
	case v.CanInt():
		return schema.Value{Int: v.Int()}
	case v.Kind() == reflect.String:
		return schema.Value{Text: v.String()}
	}
	return schema.Value{Null: v.IsZero()}
}

// classOf describes a value by what functions often test: its sign, its magnitude and its characters.
func classOf(v schema.Value) string {
	nonASCII := strings.ContainsFunc(v.Text, func(r rune) bool { return r > unicode.MaxASCII })
	return fmt.Sprint(v.Null, cmp.Compare(v.Int, 0), bits.Len64(uint64(v.Int))/8, v.Text == "", nonASCII,
		strings.ContainsFunc(v.Text, unicode.IsLower), strings.ContainsFunc(v.Text, unicode.IsUpper), strings.TrimSpace(v.Text) == v.Text)
}
