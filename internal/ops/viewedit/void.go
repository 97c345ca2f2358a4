package viewedit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// Voiding is a transaction that an operator wants to declare void.
type Voiding struct {
	waltz.Committed
	Kind   string // its name, or else its header
	Reason string
	Record waltz.ID // that has declared it void, or [waltz.None]

	// Later has the first later transactions with one of its locks, and LaterCount counts all.
	// They may depend on it. Neither is set if it is void already.
	Later      []Later
	LaterCount int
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
	return all, search(ctx, log, all)
}

// PlanVoidDiscards is like [PlanVoid], for the transactions that were discarded in some rows of a view. It also describes
// each discard that it leaves out.
func PlanVoidDiscards(ctx context.Context, log *waltz.Client, db *servicedb.Letters, rows []driver.Row) (all []Voiding, leftOut []string, _ error) {
	// A view that is ahead of a restored log still has the discards that its rebuild needs.
	if _, err := applier.Fits(ctx, applier.FromClient(log), rows[0]); errors.Is(err, applier.ErrOtherLog) {
		return nil, nil, err
	}

	var discards []driver.Letter
	for _, r := range rows {
		own, foreign, err := readDiscards(ctx, db, r)
		if err != nil {
			return nil, nil, err
		}
		discards = append(discards, own...)
		for _, l := range foreign {
			const text = "the view has no handler for the discarded transaction %d:%d, which may be another team's: if it must count for nobody, name it with --id"
			leftOut = append(leftOut, fmt.Sprintf(text, l.Partition, l.ID))
		}
	}
	slices.SortStableFunc(discards, func(a, b driver.Letter) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.ID, b.ID))
	})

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
	return all, leftOut, search(ctx, log, all)
}

// readDiscards returns the discards of a row that are not void. The view has never had a handler for the foreign ones.
func readDiscards(ctx context.Context, db *servicedb.Letters, r driver.Row) (own, foreign []driver.Letter, _ error) {
	var all []driver.Letter
	err := servicedb.EachLetter(ctx, db, r.Ref, driver.LetterQuery{Data: true, Discarded: true}, func(l driver.Letter) bool {
		if l.State == driver.LetterDiscarded && !viewstate.IsVoid(l.Code) {
			all = append(all, l)
		}
		return true
	})
	if err != nil || len(all) == 0 {
		return nil, nil, err
	}

	var facts viewstate.KindFacts
	version, _ := db.Stored(r.Ref)
	err = viewdb.With(db.Address(r.Ref), func(place viewdb.DB) (err error) {
		facts, err = place.State().OptionalKindFacts(ctx, viewstate.View{Name: r.Name, Version: version})
		return err
	})

	for _, l := range all {
		remembersKinds := len(facts.With(viewstate.Handled)) > 0
		if l.Code == applier.CodeNoHandler || remembersKinds && !facts.EverHandled(l.Header) {
			foreign = append(foreign, l)
		} else {
			own = append(own, l)
		}
	}
	return own, foreign, err
}

func readVoiding(ctx context.Context, log *waltz.Client, p waltz.Partition, id waltz.ID, reason string) (Voiding, error) {
	found, err := log.Fetch(ctx, p, []waltz.ID{id})
	if err != nil {
		return Voiding{}, err
	}

	names, err := log.Kinds(ctx) // only its name tells the record of a capture from an event
	if err != nil {
		return Voiding{}, err
	}

	c := found[0]
	v := Voiding{Committed: c, Kind: cmp.Or(names[c.Header], fmt.Sprint(c.Header)), Reason: reason, Record: waltz.None}
	if concern.IsOwnHeader(v.Header) || concern.IsOwnName(v.Kind) {
		return v, fmt.Errorf("transaction %d:%d is %w", p, id, errOwnRecord)
	}
	return v, nil
}

// search sets Record where there is one, and otherwise Later. all must be in ascending order.
func search(ctx context.Context, log *waltz.Client, all []Voiding) (err error) {
	var records void.Set
	var open []*Voiding // of one partition
	for i := range all {
		v := &all[i]
		if i == 0 || all[i-1].Partition != v.Partition {
			if records, err = void.From(ctx, log, v.Partition, v.ID); err != nil {
				return err
			}
		}
		if r, found := records.Find(&v.Committed); found {
			v.Record = r.At
		} else {
			open = append(open, v)
		}

		if last := i+1 == len(all) || all[i+1].Partition != v.Partition; last && len(open) > 0 {
			if err := findLater(ctx, log, open, records); err != nil {
				return fmt.Errorf("look for later transactions with the same locks: %w", err)
			}
			open = nil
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

// refuseVerifiable returns an error for a view with handlers, unless the log lacks transactions that its replay needs.
func refuseVerifiable(ctx context.Context, log *waltz.Client, db viewdb.DB, r driver.Ref) error {
	host, err := hostOf(ctx, db, r.Name)
	if err != nil || host != "" {
		return err
	}

	remedy := fmt.Sprintf("verify view %s with the function Verify of its database's package, which ends the alarm if the rows are right", r.Name)
	if log == nil {
		return fmt.Errorf("--repaired is only for a view that can't be verified: %s; if the log has lost or discarded transactions, add --log", remedy)
	}

	marks, err := db.State().Marks(ctx, viewstate.View{Name: r.Name, Version: r.Version})
	if err != nil {
		return err
	}
	retention, err := log.Retention(ctx)
	if err != nil {
		return err
	}
	for _, m := range marks {
		if m.LogID != log.LogID() {
			return fmt.Errorf("view %s was made from log %q, but --log names log %q: correct --log, or start the view if its log was restored", r.Name, m.LogID, log.LogID())
		}
		bounds, err := log.Bounds(ctx, m.Partition)
		if err != nil || bounds.First > 0 || len(retention.Holes.Within(hole.Of(m.Partition, 0, m.HighWaterMark))) > 0 {
			return err
		}
	}
	return fmt.Errorf("--repaired is only for a view that can't be verified, but the log has all its transactions: %s", remedy)
}

// Repaired ends the alarm of a service or sink that had applied a void transaction, or of a view that can't be
// verified. Only the latter needs the log. r has the version that is stored at the address.
func Repaired(ctx context.Context, log *waltz.Client, address string, r driver.Ref, id waltz.ID, reason, by string) error {
	if err := viewdb.With(address, func(db viewdb.DB) error { return refuseVerifiable(ctx, log, db, r) }); err != nil {
		return err
	}

	return withLetters(ctx, address, func(db driver.Letters) error {
		rows, err := db.Rows(ctx, r.Name)
		if err != nil {
			return err
		}
		stored := xslices.Find(rows, func(row driver.Row) bool { return row.Version == r.Version && row.Partition == r.Partition })

		found, err := db.Repaired(ctx, stored.Ref, id, reason, by)
		if err == nil && !found {
			return fmt.Errorf("this version of view %s has no alarm about a void transaction %d:%d: waltz dead list --discarded shows the letters "+
				"with the code %s; for one of a service's later versions, add --version",
				r.Name, r.Partition, id, viewstate.CodeVoidApplied)
		}
		return err
	})
}
