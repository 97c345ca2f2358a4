package samples

import (
	"encoding/base64"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
)

// published returns what the last transaction of a chain does, column by column, or nil if that fails or varies.
// Samples with the same class probably show the same branch of a function.
func (c chain) published() (_ *contract.Sample, class string) {
	if len(c) == 0 {
		return nil, ""
	}
	o := c.evaluate()
	if o.failed || c.varies(c.digest(o), 1) {
		return nil, ""
	}

	last := *c.last()
	s := &contract.Sample{Kind: last.kind.Header, Columns: c.columns(o)}
	o.addLocks(s)

	last.fence = math.MaxInt
	present := slices.Concat(c[:len(c)-1], chain{&last}).evaluate()
	presentColumns := c.columns(present)

	var changed []string
	for _, column := range slices.Sorted(maps.Keys(s.Columns)) {
		if now, has := presentColumns[column]; has && !present.failed && now.Contradicts(s.Columns[column]) {
			s.Replaced = append(s.Replaced, column)
		}
		if s.Columns[column].After != "" {
			changed = append(changed, column)
		}
	}
	return s, fmt.Sprint(s.Kind, o.parsed.Found, changed, s.Locks, s.Outside, s.Replaced)
}

// columns returns the digests of all tables for which the chain has rows.
func (c chain) columns(o *outcome) map[string]contract.Digest {
	all := map[string]contract.Digest{}
	k := c.last().kind
	for _, s := range k.Subjects {
		changes := slices.DeleteFunc(slices.Clone(o.changes), func(ch *change) bool { return ch.Of != s })
		if s.Table == nil || k.FollowsInto(s) || slices.ContainsFunc(changes, (*change).lacksRow) {
			continue
		}

		for i, column := range s.Table.Rows.Columns {
			var before, after []string
			for _, ch := range changes {
				was := ch.cell(ch.before, i)
				before = xslices.AppendNew(before, was)
				if is := ch.cell(ch.after, i); is != was {
					after = append(after, fmt.Sprintf("%x %s", ch.Key, is))
				}
			}
			all[string(s.LockName)+"."+column.Name] = contract.Digest{Before: c.shortHash(before), After: c.shortHash(after)}
		}
	}
	return all
}

// cell describes a column of a row. A column of the key only says whether the row exists.
func (c *change) cell(row rowtype.Row, column int) string {
	rows := c.Of.Table.Rows
	if row == rowtype.Missing || column < rows.Keys {
		return strconv.FormatBool(row != rowtype.Missing)
	}
	v := rows.Cells(nil, c.Key, row)[column]
	return fmt.Sprintf("%t %d %x", v.Null, v.Int, canonical(v.Text))
}

// shortHash salts only with the last transaction, because another service may skip the earlier ones.
func (c chain) shortHash(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(c[len(c)-1:].hash(lines))
}

// addLocks notes the tables and indexes whose locks the writer must take.
func (o *outcome) addLocks(s *contract.Sample) {
	for _, ch := range o.changes {
		s.Locks = xslices.AppendNew(s.Locks, string(ch.Of.LockName))
		for _, ix := range ch.Of.Table.Lookups {
			m, _ := ix.Move(ch.Key, ch.before, ch.after) // a row that fails is no member
			if len(m.Locked(nil)) > 0 {
				s.Locks = xslices.AppendNew(s.Locks, ix.Feature())
			}
			if ch.after != rowtype.Missing && !m.To.Member() {
				s.Outside = xslices.AppendNew(s.Outside, ix.Feature())
			}
		}
	}
}
