package project

import (
	"context"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/shape"
)

// fieldSampleSize is after how many transactions a field is reported that none of them has had.
const fieldSampleSize = 10

// fieldSample has the fields of a followed kind's first transactions.
type fieldSample struct {
	found  shape.Found
	others shape.Paths // some fields that the type lacks, for the message
	size   int
}

// SampleFields returns the step that warns of misspelled fields in the types of followed kinds. Those
// accept any unknown field, so nothing else would notice.
func (d *Decoder) SampleFields() Step {
	var mu sync.Mutex
	samples := map[*model.Kind]*fieldSample{}
	return func(_ context.Context, _ model.View, batch []*model.Transaction) error {
		if len(d.Program.Followed) == 0 {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		for _, t := range batch {
			if !follows(t) || !t.Kind.JSON || t.Value == nil {
				continue
			}
			if samples[t.Kind] == nil {
				samples[t.Kind] = &fieldSample{}
			}
			d.sample(samples[t.Kind], t)
		}
		return nil
	}
}

// otherFieldsMax limits the unknown fields that a message names.
const otherFieldsMax = 100

func (d *Decoder) sample(s *fieldSample, t *model.Transaction) {
	if s.size == fieldSampleSize {
		return
	}
	s.size++
	s.found.Add(&t.Found)
	room := min(len(t.Found.Unknown), otherFieldsMax-len(s.others.List))
	s.others.Add(t.Found.Unknown[:room]...)

	var missing []string
	for i, f := range t.Kind.Shape.Fields {
		if !s.found.Has(i) && !slices.Contains(t.Kind.OptionalFields, f.Path) {
			missing = append(missing, f.Path)
		}
	}
	if len(missing) > 0 && (s.size == fieldSampleSize || len(missing) == len(t.Kind.Shape.Fields)) {
		d.Logger.Once("followed fields", t.Kind.Name, "the type of a followed kind has fields that its transactions have lacked so far, so they are zero: if one is misspelled, correct it and raise Options.Version",
			"kind", t.Kind.Name, "fields", missing, "other_fields_in_the_log", s.others.List)
	}
}
