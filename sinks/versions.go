package sinks

import (
	"context"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	mysqldriver "github.com/go-sql-driver/mysql"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks/internal/share"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// Version is a version of a sink's tables in a database.
type Version struct {
	Sink       string      `json:"sink"`
	Version    int         `json:"version"`
	Shown      bool        `json:"shown"`  // readers see this version
	Paused     bool        `json:"paused"` // nobody applies it
	Same       bool        `json:"same"`   // its tables come from the rules of the file
	Created    time.Time   `json:"created"`
	Partitions []Partition `json:"partitions"`
}

// Partition says how far a version is in one partition of the log.
type Partition struct {
	Partition     waltz.Partition `json:"partition"`
	HighWaterMark waltz.ID        `json:"high_water_mark"` // -1: nothing was applied
	Dead          int             `json:"dead"`            // number of transactions that could not be applied
	Skipped       int64           `json:"skipped"`
}

// inRegistry calls do with the registry of the sink's database.
func (s *Sink) inRegistry(do func(r *tables.Registry) error) error {
	d, err := dialectOf(s.options.DB)
	if err != nil {
		return err
	}
	db, err := sqldb.Open(s.options.DB)
	if err != nil {
		return err
	}
	r, err := tables.OpenRegistry(db, d)
	if err == nil {
		err = do(r)
	}
	return errors.Join(err, db.Close())
}

// Check returns an error if Run would refuse the database: a name that somebody else uses, changed
// rules without a new version, or tables of your own that are not as the sink needs them. partitions
// is the number of partitions of the log. Nothing is changed.
func (s *Sink) Check(ctx context.Context, partitions int) error {
	d, err := dialectOf(s.options.DB)
	if err != nil {
		return err
	}
	if d == tables.SQLite {
		path, err := sqlite.Path(s.options.DB)
		if err != nil {
			return err
		}
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			if s.external() {
				return fmt.Errorf("SINK040 there is no database %s", path)
			}
			return nil // Run creates it
		}
	}
	return s.inRegistry(func(r *tables.Registry) error { return r.Check(ctx, s.layout(d, partitions)) })
}

// Rights returns warnings about the rights of the database's user on tables of your own: those that the
// sink may need and lacks, and the right to drop them. Call it after [Sink.Check]. Nothing is changed.
func (s *Sink) Rights(ctx context.Context) (warnings []string, err error) {
	if !s.external() { // the sink creates its tables, so it has all rights
		return nil, nil
	}
	err = s.inRegistry(func(r *tables.Registry) error {
		warnings, err = r.Rights(ctx, s.layout(r.Dialect, 1))
		return err
	})
	return warnings, err
}

// letters opens the marks and the dead letters of the database.
func (s *Sink) letters(ctx context.Context) (driver.Letters, error) {
	if _, err := dialectOf(s.options.DB); err != nil {
		return nil, err
	}
	return sqldb.OpenLetters(ctx, s.options.DB)
}

// Versions returns all versions of the sink in its database, in ascending order.
func (s *Sink) Versions(ctx context.Context) ([]Version, error) {
	var all []Version
	err := s.inRegistry(func(r *tables.Registry) error {
		versions, err := r.Versions(ctx)
		for _, v := range versions {
			if v.Sink == s.Name() {
				all = append(all, Version{
					Sink: v.Sink, Version: v.Version, Shown: v.Shown, Paused: v.Paused, Created: v.Created,
					Same: v.Version == s.Version() && v.Fingerprint == s.rules.Fingerprint(),
				})
			}
		}
		return err
	})
	if err != nil || len(all) == 0 {
		return nil, err
	}
	db, err := s.letters(ctx)
	if err != nil {
		return nil, err
	}
	rows, err := db.Rows(ctx, s.Name())
	for _, row := range rows {
		for i := range all {
			if all[i].Version == row.Version {
				all[i].Partitions = append(all[i].Partitions, Partition{row.Partition, row.HighWaterMark, row.Open, row.Skipped})
			}
		}
	}
	return all, errors.Join(err, db.Close())
}

// ErrBehind means that a version can't be promoted yet, because the one that readers see has
// transactions that it lacks.
var ErrBehind = errors.New("the new version is behind the one that readers see")

// promoteWait is how long Promote waits without seeing the new version move.
const promoteWait = time.Second

// Promote makes readers see the version of the file. Until the call returns, they see the old
// one, and afterwards the new one. If the new version is behind the old one, Promote waits as long as
// it moves. Then the error is [ErrBehind], because readers would go back in time.
func (s *Sink) Promote(ctx context.Context) error {
	shown, next, err := s.compared(ctx)
	if err != nil {
		return err
	}
	for moved := time.Now(); shown != nil && next != nil; {
		behind := next.behind(shown)
		if behind == nil {
			break
		}
		if time.Since(moved) > promoteWait || next.Paused {
			return behind
		}
		before := next.transactions()
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if _, next, err = s.compared(ctx); err != nil { // the old version may go on meanwhile
			return err
		}
		if next.transactions() > before {
			moved = time.Now()
		}
	}
	return s.inRegistry(func(r *tables.Registry) error { return r.Show(ctx, s.Name(), s.Version()) })
}

// compared returns the version that readers see, and that of the file. Either may be nil.
func (s *Sink) compared(ctx context.Context) (shown, next *Version, err error) {
	versions, err := s.Versions(ctx)
	for i, v := range versions {
		if v.Shown {
			shown = &versions[i]
		}
		if v.Version == s.Version() {
			next = &versions[i]
		}
	}
	return shown, next, err
}

// transactions returns how many transactions the version has, in all partitions.
func (v *Version) transactions() (n int64) {
	for _, p := range v.Partitions {
		n += int64(p.HighWaterMark) + 1
	}
	return n
}

// behind returns an error if the version lacks transactions that another one has.
func (v *Version) behind(other *Version) error {
	for i, p := range other.Partitions {
		mark := waltz.None
		if i < len(v.Partitions) {
			mark = v.Partitions[i].HighWaterMark
		}
		if mark < p.HighWaterMark {
			return fmt.Errorf("%w: in partition %d, version %d has %d transactions, and version %d has %d",
				ErrBehind, p.Partition, other.Version, p.HighWaterMark+1, v.Version, mark+1)
		}
	}
	return nil
}

// Back makes readers see the version that they saw before the current one, and returns it.
func (s *Sink) Back(ctx context.Context) (version int, err error) {
	err = s.inRegistry(func(r *tables.Registry) error {
		if version, err = r.Before(ctx, s.Name()); err != nil {
			return err
		}
		return r.Show(ctx, s.Name(), version)
	})
	return version, err
}

// Drop removes the tables of a version that readers don't see.
func (s *Sink) Drop(ctx context.Context, version int) error {
	return s.inRegistry(func(r *tables.Registry) error { return r.Drop(ctx, s.Name(), version) })
}

// DropAll removes everything that the database has of the sink: all versions, and what readers see.
func (s *Sink) DropAll(ctx context.Context) error {
	return s.inRegistry(func(r *tables.Registry) error { return r.DropAll(ctx, s.Name()) })
}

// Pause makes all instances of this version stop applying, or lets them go on. They notice it
// within two seconds.
func (s *Sink) Pause(ctx context.Context, paused bool) error {
	return s.inRegistry(func(r *tables.Registry) error { return r.Pause(ctx, s.Name(), s.Version(), paused) })
}

// pauseEvery is how often a running sink asks whether it is paused.
const pauseEvery = time.Second

// Run applies the log until ctx ends, as [Sink.Open] and Run of the view do. It also waits while
// the sink is paused. opened is called with the view, and may be nil. Sinks that run in one process
// can use the log of [Share].
func (s *Sink) Run(ctx context.Context, log applier.Log, o applier.Options, opened func(View)) error {
	return s.inRegistry(func(r *tables.Registry) error {
		v, err := s.openPatiently(ctx, log, o)
		if err != nil {
			return err
		}
		if opened != nil {
			opened(v)
		}
		for ctx.Err() == nil && err == nil {
			if !s.paused(ctx, r) {
				err = s.runUntilPaused(ctx, r, v)
				continue
			}
			select {
			case <-time.After(pauseEvery):
			case <-ctx.Done():
			}
		}
		return errors.Join(err, v.Close())
	})
}

// openPatiently opens the view. If the database does not answer or is starting, it waits for it.
func (s *Sink) openPatiently(ctx context.Context, log applier.Log, o applier.Options) (View, error) {
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, 5*time.Second) {
		v, err := s.OpenLog(ctx, log, o)
		if err == nil || !away(err) {
			return v, err
		}
		if o.Logger != nil {
			o.Logger.Warn("the database does not answer, trying again", "sink", s.Name(), "pause", pause, "error", err)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// away reports whether an error means that the database can't be reached at the moment.
func away(err error) bool {
	var postgres interface{ SQLState() string }
	if errors.As(err, &postgres) {
		return strings.HasPrefix(postgres.SQLState(), "57P") || strings.HasPrefix(postgres.SQLState(), "08")
	}
	var network net.Error
	return errors.As(err, &network) || errors.Is(err, sqldriver.ErrBadConn) || errors.Is(err, mysqldriver.ErrInvalidConn)
}

func (s *Sink) runUntilPaused(ctx context.Context, r *tables.Registry, v View) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- v.Run(running) }()
	for {
		select {
		case err := <-ended:
			return err
		case <-time.After(pauseEvery):
			if s.paused(ctx, r) {
				stop()
			}
		}
	}
}

// paused reports whether the sink is paused. If the database does not answer, it is not: the applier
// reports that trouble, and waits for its end.
func (s *Sink) paused(ctx context.Context, r *tables.Registry) bool {
	v, err := r.Find(ctx, s.Name(), s.Version())
	return err == nil && v.Paused
}

// SharedLog is a log that several sinks read together.
type SharedLog interface {
	applier.Log
	// Close ends the subscriptions. Call it when the sinks have ended.
	Close() error
}

// Share returns a log for sinks that run in one process. They share one subscription for each
// partition, as long as none of them is far behind.
func Share(client *waltz.Client, all ...*Sink) SharedLog {
	headers := []waltz.Header{}
	for _, s := range all {
		if s.rules.Headers == nil {
			headers = nil
			break
		}
		for _, h := range s.rules.Headers {
			if !slices.Contains(headers, waltz.Header(h)) {
				headers = append(headers, waltz.Header(h))
			}
		}
	}
	return share.New(applier.FromClient(client), headers)
}
