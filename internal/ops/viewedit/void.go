package viewedit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// Voiding is a transaction that an operator wants to declare void.
type Voiding struct {
	waltz.Committed
	Kind   string // its name, or else its header
	Reason string
	Record waltz.ID // that has declared it void, or [waltz.None]
}

// errOwnRecord means that a transaction is not the application's.
var errOwnRecord = errors.New("one of Waltz's own records, which can't be void")

// PlanVoid reads a transaction, and looks whether it is void already.
func PlanVoid(ctx context.Context, log *waltz.Client, p waltz.Partition, id waltz.ID, reason string) ([]Voiding, error) {
	v, err := readVoiding(ctx, log, p, id, reason)
	if err != nil {
		return nil, err
	}
	all := []Voiding{v}
	return all, findRecords(ctx, log, all)
}

// PlanVoidDiscards is like [PlanVoid], for all transactions that were discarded in a view. It also describes each
// discard that it leaves out.
func PlanVoidDiscards(ctx context.Context, log *waltz.Client, of Place) (all []Voiding, leftOut []string, _ error) {
	var discards []driver.Letter
	err := withLetters(ctx, of.Address, func(db letters) error {
		rows, err := db.Rows(ctx, of.View)
		if err != nil {
			return err
		}
		if len(rows) == 0 {
			return fmt.Errorf("the database has no view %s; to see what there is: waltz dead list", of.View)
		}

		// A view that is ahead of a restored log still has the discards that its rebuild needs.
		if _, err := applier.Fits(ctx, applier.FromClient(log), rows[0]); errors.Is(err, applier.ErrOtherLog) {
			return err
		}
		discards, err = db.Discards(ctx, of.View)
		return err
	})
	if err != nil {
		return nil, nil, err
	}

	for _, l := range discards {
		v, err := readVoiding(ctx, log, l.Partition, l.ID, l.Reason)
		replaced := err == nil && (v.Header != l.Header || !bytes.Equal(v.Data, l.Data))
		repeated := slices.ContainsFunc(all, func(o Voiding) bool { return o.Partition == l.Partition && o.ID == l.ID }) // by another version
		switch {
		case replaced, errors.Is(err, waltz.ErrOutOfRange), errors.Is(err, waltz.ErrTrimmed):
			leftOut = append(leftOut, fmt.Sprintf("the log no longer has the discarded transaction %d:%d, so it needs no record", l.Partition, l.ID))
		case errors.Is(err, errOwnRecord):
			leftOut = append(leftOut, err.Error())
		case err != nil:
			return nil, nil, err
		case !repeated:
			all = append(all, v)
		}
	}
	return all, leftOut, findRecords(ctx, log, all)
}

func readVoiding(ctx context.Context, log *waltz.Client, p waltz.Partition, id waltz.ID, reason string) (Voiding, error) {
	found, err := log.Fetch(ctx, p, []waltz.ID{id})
	if err != nil {
		return Voiding{}, err
	}

	v := Voiding{Committed: found[0], Kind: concern.KindName(ctx, log, found[0].Header), Reason: reason, Record: waltz.None}
	if concern.IsOwnHeader(v.Header) || concern.IsOwnName(v.Kind) {
		return v, fmt.Errorf("transaction %d:%d is %w", p, id, errOwnRecord)
	}
	return v, nil
}

// findRecords sets Record where there is one. all must be in ascending order.
func findRecords(ctx context.Context, log *waltz.Client, all []Voiding) (err error) {
	var records void.Set
	for i := range all {
		v := &all[i]
		if i == 0 || all[i-1].Partition != v.Partition {
			if records, err = void.From(ctx, log, v.Partition, v.ID); err != nil {
				return err
			}
		}
		if r, found := records.Find(&v.Committed); found {
			v.Record = r.At
		}
	}
	return nil
}

// Append appends the record, and sets Record.
func (v *Voiding) Append(ctx context.Context, log *waltz.Client, by string) error {
	id, err := log.Append(ctx, v.Partition, void.Transaction(&v.Committed, v.Kind, v.Reason, by))
	if errors.Is(err, waltz.ErrDiverged) {
		return fmt.Errorf("the log has meanwhile lost transaction %d:%d, so nothing was declared void: %w", v.Partition, v.ID, err)
	}
	if err != nil {
		return fmt.Errorf("declare transaction %d:%d void: %w", v.Partition, v.ID, err)
	}
	v.Record = id
	return nil
}
