package capturer

import (
	"bytes"
	"context"
	"regexp"
	"slices"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgstream"
)

// checkLabels makes sure that the enums in a row still have its labels, or that a new copy stands in for it.
// If a label is added, used and renamed between two looks, the catalog shows only a new label.
func (d *decoder) checkLabels(ctx context.Context, m *pgstream.Message) error {
	if len(d.mislabeled(m)) == 0 {
		return nil
	}
	if err := d.await(ctx); err != nil {
		return err
	}
	return d.renew(ctx, d.mislabeled(m), "the source has sent a label of an enum that may have been renamed")
}

// mislabeled returns the tables for which a row has a doubtful label.
func (d *decoder) mislabeled(m *pgstream.Message) (tables []*capture.Table) {
	for _, r := range d.routes.of(m.Table) {
		if m.Type == pgstream.Delete || len(m.New) != r.width {
			continue
		}
		for i, f := range r.fields {
			if f.labels == nil || f.place < 0 || f.isNew && d.at < r.table.Copy.From {
				continue
			}
			doubtful := func(label []byte) bool {
				writer, exists := f.labels[string(label)]
				return !exists || d.notOlder(writer)
			}
			if anyLabel(m.New[f.place].Text, r.reads.Columns[i].Type.Array, doubtful) {
				tables = append(tables, r.table)
			}
		}
	}
	return tables
}

// notOlder reports whether the writer of a catalog row is the transaction that is being received, or began
// after it. The ID of a frozen row may be from any time, so it must also be below those that no look has seen.
func (d *decoder) notOlder(writer uint32) bool {
	span := uint32(d.catalog.last.Snapshot.Xmax) - d.xid
	return int32(span) > 0 && writer-d.xid < span
}

var (
	arrayElement = regexp.MustCompile(`(?s)"(?:[^"\\]|\\.)*"|[^{},]+`)
	arrayEscape  = regexp.MustCompile(`(?s)\\(.)|"`)
)

// anyLabel reports whether a value of an enum, or of an array of one, has a label with a property.
func anyLabel(value []byte, array bool, is func([]byte) bool) bool {
	if !array {
		return value != nil && is(value)
	}
	_, elements, _ := bytes.Cut(value, []byte("{")) // the bounds may come first
	return slices.ContainsFunc(arrayElement.FindAll(elements, -1), func(element []byte) bool {
		return string(element) != "NULL" && is(arrayEscape.ReplaceAll(element, []byte("$1")))
	})
}
