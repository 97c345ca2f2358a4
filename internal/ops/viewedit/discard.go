// Package viewedit has the rules of the commands that change the state of a view without its handlers: they
// discard a transaction that the view has not reached, end the alarm about a kind, and remove a version.
package viewedit

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/waltz"
)

// StandsBefore reports whether an instance has stopped or waits right before a transaction.
func StandsBefore(r driver.Row, id waltz.ID) bool {
	if _, waits := viewstate.AwaitedAfter(r.HighWaterMark, r.Code); !waits && viewstate.IsAwaited(r.Code) {
		return false // another instance has applied the transaction of that note
	}
	return id == r.HighWaterMark+1 && r.Code != "" && r.Code != viewstate.CodeDiscarded
}

// DiscardNext discards the transaction before which a view stands. r has the version that is stored at the
// address. The letter keeps the transaction, so that a rebuild recognizes it.
func DiscardNext(ctx context.Context, log *waltz.Client, address string, r driver.Row, reason, by string) error {
	if _, err := applier.Fits(ctx, applier.FromClient(log), r); err != nil {
		return err
	}
	found, err := log.Fetch(ctx, r.Partition, []waltz.ID{r.HighWaterMark + 1})
	if err != nil {
		return err
	}

	next := found[0]
	kind := concern.KindName(ctx, log, next.Header)
	if concern.IsOwnHeader(next.Header) || concern.IsOwnName(kind) {
		return fmt.Errorf("transaction %d is one of Waltz's own records, which can't be discarded: remove the cause that the view's log output names", next.ID)
	}

	letter := driver.Letter{
		Committed: next, Kind: kind, Class: applier.ClassData.String(), Code: r.Code,
		Text: "the view could not continue before this transaction", Reason: reason, ChangedBy: by,
	}
	if viewstate.IsAwaited(r.Code) {
		letter.Code = applier.CodeOutdated
	}
	err = withLetters(ctx, address, func(db driver.Letters) error { return db.DiscardAhead(ctx, r.Name, r.Version, letter) })
	if errors.Is(err, driver.ErrLost) {
		return fmt.Errorf("view %s has meanwhile passed transaction %d: nothing was discarded", r.Name, next.ID)
	}
	return err
}

// Copied is the result of [CopyDiscards].
type Copied struct {
	Discards int      `json:"discards"` // that the new view has, or will skip
	TooLate  []string `json:"too_late"` // the positions of those that it has applied already
	Started  bool     `json:"started"`  // the new view exists, which confirms its name
}

// Place is a view with the address of its database.
type Place struct{ View, Address string }

// CopyDiscards makes a view that is being rebuilt skip what was discarded in another one. It may be repeated.
func CopyDiscards(ctx context.Context, from, to Place) (out Copied, _ error) {
	if from == to {
		return out, errors.New("the old and the new view are the same: give the address of the new database")
	}

	var all []driver.Letter
	var versions []int
	err := withLetters(ctx, from.Address, func(db driver.Letters) (err error) {
		if versions, err = versionsOf(ctx, db, from.View); err != nil {
			return err
		}
		all, err = db.Discards(ctx, from.View)
		return err
	})
	if err != nil {
		return out, err
	}
	if len(versions) == 0 {
		return out, fmt.Errorf("the old database has no view %s; to see what there is: waltz dead list", from.View)
	}
	if to.View != from.View {
		versions = []int{1}
	}

	out.TooLate = []string{}
	err = withLetters(ctx, to.Address, func(db driver.Letters) error {
		begun, err := versionsOf(ctx, db, to.View)
		if err != nil {
			return fmt.Errorf("read the new database, in which the migrations must have run: %w", err)
		}
		out.Started = len(begun) > 0
		versions = append(versions, begun...) // the last one counts, and a higher one inherits from it
		return out.copy(ctx, db, viewstate.View{Name: to.View, Version: versions[len(versions)-1]}, all)
	})
	return out, err
}

func (out *Copied) copy(ctx context.Context, db driver.Letters, v viewstate.View, all []driver.Letter) error {
	for i, l := range all {
		// After a lost tail, only the latest version has the transaction that the ID means now.
		if i+1 < len(all) && all[i+1].Partition == l.Partition && all[i+1].ID == l.ID {
			continue
		}

		err := db.DiscardAhead(ctx, v.Name, v.Version, l)
		switch {
		case errors.Is(err, driver.ErrLost):
			out.TooLate = append(out.TooLate, fmt.Sprintf("%d:%d", l.Partition, l.ID))
		case err != nil:
			return err
		default:
			out.Discards++
		}
	}
	return nil
}

func withLetters(ctx context.Context, address string, do func(driver.Letters) error) error {
	if err := viewdb.Find(address); err != nil {
		return err
	}
	db, err := sqldb.OpenLetters(ctx, address)
	if err != nil {
		return err
	}
	return errors.Join(do(db), db.Close())
}

// versionsOf returns the versions of a view, in ascending order.
func versionsOf(ctx context.Context, db driver.Letters, name string) ([]int, error) {
	rows, err := db.Rows(ctx, name)
	return slices.Compact(xslices.Map(rows, func(r driver.Row) int { return r.Version })), err
}
