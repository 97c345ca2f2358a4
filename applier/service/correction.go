package service

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/preflight"
	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/waltz"
)

// Correction is a transaction that an operator has written.
type Correction struct {
	Kind   string // its name in [Apply] or [On]
	JSON   []byte // a value of the kind's Go type, whatever its codec is
	DryRun bool   // only compute the rows
}

// Corrected is the result of [Commit].
type Corrected struct {
	Partition waltz.Partition `json:"partition"`
	ID        waltz.ID        `json:"id"`   // waltz.None after a dry run
	Rows      []CorrectedRow  `json:"rows"` // without those of own SQL
}

// CorrectedRow is a row that a correction changes. A missing row is null.
type CorrectedRow struct {
	Table  string          `json:"table"`
	Key    string          `json:"key"`
	Before json.RawMessage `json:"before"`
	After  json.RawMessage `json:"after"`
}

// String returns the result for a terminal.
func (c *Corrected) String() string {
	rows := xslices.Join(c.Rows, "", func(r CorrectedRow) string {
		return fmt.Sprintf("%s %q\n  before: %s\n  after:  %s\n", r.Table, r.Key, r.Before, r.After)
	})
	if c.ID == waltz.None {
		return rows + "dry run: nothing was committed"
	}
	return rows + fmt.Sprintf("committed as transaction %d of partition %d", c.ID, c.Partition)
}

// Commit commits a correction, in a decision that only puts it. So it takes all locks, and gets the checks of Insert,
// Update and the unique indexes, but none of your own decisions. Meanwhile, Commit runs an instance without reactions.
// It deploys nothing: the program must be the one that has last served. An error may follow the commit: then there is a result, too.
func Commit(ctx context.Context, o Options, c Correction, all ...Event) (*Corrected, error) {
	o.HoldReactions = true
	checked, err := newCandidate(ctx, o, all, nil)
	if err != nil {
		return nil, err
	}

	value, err := c.decode(checked.program)
	if err == nil {
		err = preflight.CheckDeployed(ctx, checked.forChecks())
	}
	if err := errors.Join(err, checked.log.Close()); err != nil {
		return nil, err
	}

	s, err := Open(ctx, o, all...)
	if err != nil {
		return nil, err
	}

	var result *Corrected
	err = s.run(ctx, func(ctx context.Context) (err error) {
		result, err = c.decide(ctx, s, value)
		return err
	})
	return result, err
}

func (c Correction) decode(p *model.Program) (any, error) {
	own := slices.DeleteFunc(slices.Clone(p.Kinds), (*model.Kind).ReadOnly)
	k := xslices.Find(own, func(k *model.Kind) bool { return k.Name == c.Kind })
	if k == nil {
		return nil, usage.Errorf("the service commits no kind %q: want one of %s", c.Kind, xslices.Join(own, ", ", func(k *model.Kind) string { return k.Name }))
	}

	value := reflect.New(k.Type)
	decoder := json.NewDecoder(bytes.NewReader(c.JSON))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(value.Interface())
	if err == nil && (!json.Valid(c.JSON) || !utf8.Valid(c.JSON) || string(bytes.TrimSpace(c.JSON)) == "null") {
		err = errors.New("it is null, is not UTF-8, or has more than one value")
	}
	if err != nil {
		example, _ := json.Marshal(reflect.New(k.Type).Interface())
		return nil, usage.Errorf("read the transaction: %w: want JSON like %s", err, example)
	}
	if err := shape.CheckIntegers(c.JSON, value.Interface()); err != nil {
		return nil, usage.Errorf("read the transaction: %w", err)
	}
	return value.Elem().Interface(), nil
}

func (c Correction) decide(ctx context.Context, s *Service, value any) (*Corrected, error) {
	ctx, cancel := context.WithTimeout(ctx, max(s.current().requestMax, time.Minute)) // the instance is still starting
	defer cancel()

	var rows []CorrectedRow
	res, err := s.Decide(ctx, "", func(d *Decision) error {
		d.byHand = true
		if err := d.Put(value); err != nil || d.placing {
			return err
		}

		rows = []CorrectedRow{}
		for _, r := range d.put.Rows {
			before, _ := d.readRow(&r.Use) // Put may not have needed it; an error fails the decision
			rows = append(rows, CorrectedRow{r.Of.Name(), r.Key, rowAsJSON(&r.Use, before), rowAsJSON(&r.Use, r.After)})
		}
		if c.DryRun {
			return cmp.Or(d.checkPut(), Unchanged())
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &Corrected{res.Partition, res.ID, rows}, s.CatchUp(ctx)
}

func rowAsJSON(u *model.Use, row rowtype.Row) json.RawMessage {
	data, _ := json.Marshal(rowAsTexts(u, row)) // strings can't fail
	return data
}

// rowAsTexts returns the texts of the columns that are not null. The JSON of a row's Go type may omit fields.
func rowAsTexts(u *model.Use, row rowtype.Row) map[string]string {
	if row == rowtype.Missing {
		return nil
	}

	texts := map[string]string{}
	for i, cell := range u.Of.Table.Rows.Cells(nil, u.Key, row) {
		if column := &u.Of.Table.Rows.Columns[i]; !cell.Null {
			texts[column.Name] = cell.Format(&column.Type)
		}
	}
	return texts
}
