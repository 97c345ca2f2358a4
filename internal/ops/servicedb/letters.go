package servicedb

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/waltz"
)

// Letters are the dead letters of all views of a database, with those of its services' later versions.
// The version of a service's row is the service's Version, and not the 1 that is stored.
type Letters struct {
	// Skipped are the places of later versions that could not be read.
	Skipped []Skipped

	places []driver.Letters
	rows   []placedRow // the Number of a row is its index here
}

type placedRow struct {
	driver.Row
	place   driver.Letters
	stored  driver.Ref
	address string   // of the place
	later   bool     // it is not in the database that the address names
	service *Version // nil for any other view
}

// OpenLetters opens the dead letters of a database, and reads its high-water marks.
func OpenLetters(ctx context.Context, address string) (*Letters, error) {
	survey, err := Find(ctx, address)
	if err != nil { // the letters of the database itself may still be readable
		survey = &Survey{Skipped: []Skipped{{viewdb.Place{Name: "the later versions of services"}, err}}}
	} else { // the user of an applier need not know about the services of its database
		survey.Skipped = slices.DeleteFunc(survey.Skipped, func(s Skipped) bool { return s.Place.Version == 0 })
	}
	l := &Letters{Skipped: survey.Skipped}
	byPlace := map[string][]Version{}
	var later []viewdb.Place
	for _, v := range survey.Versions {
		byPlace[v.Place.Address] = append(byPlace[v.Place.Address], v)
		if v.Place.Version > 0 && !slices.Contains(later, v.Place) {
			later = append(later, v.Place)
		}
	}
	if err := l.add(ctx, viewdb.Place{Address: address}, byPlace[address]); err != nil && (later == nil || hasMarks(ctx, address)) {
		return nil, errors.Join(err, l.Close())
	}
	for _, p := range later {
		if err := l.add(ctx, p, byPlace[p.Address]); err != nil {
			l.Skipped = append(l.Skipped, Skipped{p, err})
		}
	}
	return l, nil
}

// hasMarks reports whether a database may have views. That of a service whose first version was removed
// or has never run has none.
func hasMarks(ctx context.Context, address string) bool {
	var version int64
	err := viewdb.With(address, func(db viewdb.DB) (err error) {
		version, _, err = db.Schema(ctx)
		return err
	})
	return version > 0 || err != nil && !errors.Is(err, viewdb.ErrMissing)
}

// add adds the rows of a place. In that of a later version, it takes only those of services.
func (l *Letters) add(ctx context.Context, p viewdb.Place, services []Version) error {
	if err := viewdb.Find(p.Address); err != nil {
		return err
	}
	place, err := sqldb.OpenLetters(ctx, p.Address)
	if err != nil {
		return err
	}
	l.places = append(l.places, place)
	rows, err := place.Rows(ctx, "")
	if err != nil {
		return fmt.Errorf("read waltz_high_water_marks: %w", err)
	}
	for _, r := range rows {
		placed := placedRow{Row: r, place: place, stored: r.Ref, address: p.Address, later: p.Version > 0}
		placed.Number = int64(len(l.rows))
		if i := slices.IndexFunc(services, func(v Version) bool { return v.Service == r.Name }); i >= 0 && r.Version == 1 {
			placed.Version = services[i].Version
			placed.service = &services[i]
		} else if placed.later {
			continue
		}
		l.rows = append(l.rows, placed)
	}
	return nil
}

// Rows returns the rows of a view, or of all for "", as they were when the letters were opened. Those of
// the database that the address names come first.
func (l *Letters) Rows(name string) []driver.Row {
	var rows []driver.Row
	for _, r := range l.rows {
		if name == "" || r.Name == name {
			rows = append(rows, r.Row)
		}
	}
	return rows
}

// Stored returns the version under which a row is stored, and whether it is in the place of a later
// version.
func (l *Letters) Stored(r driver.Ref) (version int, later bool) {
	return l.rows[r.Number].stored.Version, l.rows[r.Number].later
}

// Service returns the version of a service to which a row belongs, or nil.
func (l *Letters) Service(r driver.Ref) *Version { return l.rows[r.Number].service }

// Address returns the address of the database that has a row.
func (l *Letters) Address(r driver.Ref) string { return l.rows[r.Number].address }

// List is like that of [driver.Letters].
func (l *Letters) List(ctx context.Context, r driver.Ref, q applier.LetterQuery) ([]applier.Letter, error) {
	row := &l.rows[r.Number]
	return row.place.List(ctx, row.stored, q)
}

// Ask is like that of [driver.Letters].
func (l *Letters) Ask(ctx context.Context, r driver.Ref, first, last waltz.ID, by string) (int, error) {
	row := &l.rows[r.Number]
	return row.place.Ask(ctx, row.stored, first, last, by)
}

// Discard is like that of [driver.Letters].
func (l *Letters) Discard(ctx context.Context, r driver.Ref, id waltz.ID, reason, by string) (bool, error) {
	row := &l.rows[r.Number]
	return row.place.Discard(ctx, row.stored, id, reason, by)
}

// Close closes the databases.
func (l *Letters) Close() error {
	var err error
	for _, place := range l.places {
		err = errors.Join(err, place.Close())
	}
	return err
}

// NoLetter returns an error that says why a letter can't be used: it does not exist, for
// example, or it was discarded.
func NoLetter(ctx context.Context, db *Letters, r driver.Row, id waltz.ID) error {
	l, found, err := ReadLetter(ctx, db, r.Ref, id, false)
	switch {
	case err != nil:
		return err
	case found && l.Code == viewstate.CodeVoidApplied:
		return fmt.Errorf("transaction %d of partition %d is void, but view %s has applied it: rebuild the view, or repair its rows by hand and verify it; "+
			"for a service, a sink or a view that can't be verified, then add --repaired", id, r.Partition, r.Name)
	case found && l.State == applier.LetterDiscarded:
		return fmt.Errorf("letter %d of view %s, partition %d, was discarded by %s (%s): this can't be undone", id, r.Name, r.Partition, l.ChangedBy, l.Reason)
	case found && l.Code == driver.CodeHole:
		return fmt.Errorf("letter %d of view %s can't be retried or discarded: %s", id, r.Name, l.Text)
	case found && l.State == applier.LetterHeld:
		return fmt.Errorf("letter %d of view %s, partition %d, waits behind an earlier letter that changes the same data: retry or discard that one", id, r.Name, r.Partition)
	}
	return fmt.Errorf("view %s has no dead letter %d in partition %d", r.Name, id, r.Partition)
}

// ReadLetter reads one letter, even if it was discarded.
func ReadLetter(ctx context.Context, db *Letters, r driver.Ref, id waltz.ID, data bool) (l applier.Letter, found bool, err error) {
	page, err := db.List(ctx, r, applier.LetterQuery{From: id, Limit: 1, Data: data, Discarded: true})
	if err != nil {
		return l, false, fmt.Errorf("read waltz_dead_letters: %w", err)
	}
	if len(page) == 0 || page[0].ID != id {
		return l, false, nil
	}
	return page[0], true, nil
}

// EachLetter calls visit for the letters of a partition, until visit returns false.
func EachLetter(ctx context.Context, db *Letters, r driver.Ref, q applier.LetterQuery, visit func(applier.Letter) bool) error {
	q.Limit = lettersPage
	for l, err := range q.All(ctx, db.List, r) {
		if err != nil {
			return fmt.Errorf("read waltz_dead_letters: %w", err)
		}
		if !visit(l) {
			break
		}
	}
	return nil
}

// lettersPage is the number of letters that are read at once.
const lettersPage = 500
