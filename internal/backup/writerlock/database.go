package writerlock

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/metadata"
)

const (
	databaseKey  = "archive-database"
	endpointsMax = 8
)

// Database has a log.
type Database interface {
	// Identify returns a lineage that only physical copies share, and a name for this run of its server.
	Identify(context.Context) (lineage, run string, err error)
	// Endpoint says how this process reaches the database. It has no secrets.
	Endpoint() string
}

// databaseState is the database's half of the lock, as JSON in the metadata.
type databaseState struct {
	Token     string   `json:"token"`
	Endpoints []string `json:"endpoints"`         // at which instances have found that token
	Refused   string   `json:"refused,omitempty"` // a backup that a copy at the same endpoint was writing
}

// DatabaseLock is a database's right to write a backup. All processes that use the database share it.
type DatabaseLock struct {
	Database Database
	Metadata metadata.Store

	token atomic.Value // that the backup had when the lock was last taken
}

// Introduce notes that an instance reaches the database at its endpoint.
func (l *DatabaseLock) Introduce(ctx context.Context) error {
	_, _, err := l.identify(ctx, func(*databaseState) {})
	return err
}

// identify returns the entry that this process would write. It stores the state unless change is nil.
func (l *DatabaseLock) identify(ctx context.Context, change func(*databaseState)) (own entry, s databaseState, err error) {
	ctx, cancel := context.WithTimeout(ctx, renewEvery)
	defer cancel()
	lineage, run, err := l.Database.Identify(ctx)
	if err != nil {
		return own, s, err
	}
	data, version, err := l.Metadata.Get(ctx, databaseKey)
	if errors.Is(err, metadata.ErrNotFound) {
		version = metadata.Absent
	} else if err != nil {
		return own, s, err
	}
	_ = json.Unmarshal(data, &s) // an empty state grants nothing
	own = entry{Token: tokenOf(lineage + run), Lineage: lineage, Place: l.Database.Endpoint()}
	if s.Token != own.Token {
		s = databaseState{Token: own.Token, Refused: s.Refused}
	}
	if !slices.Contains(s.Endpoints, own.Place) {
		s.Endpoints = append([]string{own.Place}, s.Endpoints[:min(len(s.Endpoints), endpointsMax-1)]...)
	}
	own.Endpoints = s.Endpoints
	if change == nil {
		return own, s, nil
	}
	change(&s)
	next, err := json.Marshal(s)
	if err == nil && !slices.Equal(next, data) {
		_, err = l.Metadata.Set(ctx, databaseKey, next, version)
	}
	if errors.Is(err, metadata.ErrVersion) {
		return l.identify(ctx, change)
	}
	return own, s, err
}

// Acquire is like [Lock.Acquire].
func (l *DatabaseLock) Acquire(ctx context.Context, s backup.Store, fits func() error) error {
	return l.take(ctx, s, fits, false)
}

func (l *DatabaseLock) take(ctx context.Context, s backup.Store, fits func() error, renew bool) error {
	own, state, err := l.identify(ctx, nil)
	if err != nil {
		return err
	}
	e, err := readEntry(ctx, s)
	if err != nil {
		return err
	}
	same := e.Token == own.Token
	refused := state.Refused == s.String()
	err = fits()
	if !same && !errors.Is(err, backup.ErrOtherLog) && (refused || e.Token != "" && !own.succeeds(e)) {
		if errors.Is(err, backup.ErrOtherHistory) {
			return fmt.Errorf("%w (%s), and assigning it would not help: %w", ErrOtherWriter, e, err)
		}
		return own.refusedBy(e)
	}
	if err != nil {
		return err
	}
	if !same {
		err = l.outlast(ctx, s, own, e)
	} else if refused { // an operator has assigned the backup
		_, _, err = l.identify(ctx, func(state *databaseState) { state.Refused = "" })
	}
	if err == nil && (renew || !same || e.Lineage == "") {
		own.Number = e.Number + 1
		own.Running = renew
		err = own.write(ctx, s)
	}
	if err == nil {
		l.token.Store(own.Token)
	}
	return err
}

// outlast waits until the server of the entry e is silent. A former primary may write once more.
func (l *DatabaseLock) outlast(ctx context.Context, s backup.Store, own, e entry) error {
	for range 2 {
		live, err := watch(ctx, s, e, own.Token)
		if err != nil || !live {
			return err
		}
		if e, err = readEntry(ctx, s); err != nil || e.Token == own.Token {
			return err
		}
		e.Running = true
	}
	_, _, err := l.identify(ctx, func(state *databaseState) { state.Refused = s.String() })
	return errors.Join(own.refusedBy(e), err)
}

// succeeds reports whether a database may be the last writer's, after a restart or a failover.
func (e entry) succeeds(last entry) bool {
	return e.Lineage == last.Lineage && slices.ContainsFunc(e.Endpoints, func(at string) bool { return slices.Contains(last.Endpoints, at) })
}

func (e entry) refusedBy(writer entry) error {
	return fmt.Errorf("%w (%s), so the log in %s does not write to it. If this database is a copy, give it a new, empty destination. "+
		"If it has the real log, as after a restore or a major upgrade, run waltz backup assign --to ARCHIVE --writer %s", ErrOtherWriter, writer, e.Place, e.Token)
}

// Keep is like [Lock.Keep], but continues through outages and failovers.
func (l *DatabaseLock) Keep(ctx context.Context, s backup.Store, renewed func()) error {
	present := func() error { // a folder that is not mounted must stay empty
		_, err := s.Get(ctx, archive.HeadName)
		return err
	}
	for retry.Sleep(ctx, renewEvery) == nil {
		switch err := l.take(ctx, s, present, true); {
		case errors.Is(err, ErrOtherWriter):
			return err
		case err == nil:
			renewed()
		}
	}
	return ctx.Err()
}

// Release does nothing, because another process of the database may be writing.
func (*DatabaseLock) Release(context.Context, backup.Store) error { return nil }

// Guard is like [Lock.Guard].
func (l *DatabaseLock) Guard(s backup.Store) backup.Store {
	return guarded{s, func(ctx context.Context, s backup.Store) (entry, error) {
		return checkEntry(ctx, s, func(e entry) bool { return e.Token == l.token.Load() })
	}}
}
