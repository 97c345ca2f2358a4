package pglog

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/pglog/pgmeta"
	"github.com/waltz-log/waltz/metadata"
)

const (
	// askedKey has an [asked], as JSON.
	askedKey = "retention-asked"
	// changingKey is announced by the process that is applying its address.
	changingKey = "retention-changing"
	// deployMax is how long instances with the previous address are expected to restart.
	deployMax = time.Hour
)

// asked is what addresses have named.
type asked struct {
	Last     named     `json:"last"`
	Previous named     `json:"previous"`
	At       time.Time `json:"at"` // when Last replaced Previous
}

// named has the parameters retention and archive.
type named struct {
	Limit   string `json:"retention"`
	Archive string `json:"archive"`
}

// storeRetention applies those parameters of the address that are new. So a restart undoes neither
// an operator's command nor a rolling deploy.
func (l *Log) storeRetention(ctx context.Context) error {
	unused, err := l.unused(ctx)
	if err != nil {
		return err
	}
	r := l.parameters.archive.Request
	if unused {
		r.Limit = cmp.Or(r.Limit, l.options.NewRetention)
	}
	r, err = r.Resolve()
	if err != nil || r == (retention.Request{}) {
		return err
	}
	turn := pgmeta.New(l.db)
	defer func() { _ = turn.Close() }() // otherwise the lease expires
	if err := awaitTurn(ctx, turn); err != nil {
		return fmt.Errorf("wait for other instances to store their retention: %w", err)
	}
	data, version, err := l.metadata.Get(ctx, askedKey)
	if errors.Is(err, metadata.ErrNotFound) {
		version = metadata.Absent
	} else if err != nil {
		return err
	}
	var old asked
	_ = json.Unmarshal(data, &old) // without it, the address applies
	own := named{cmp.Or(r.Limit, old.Last.Limit), cmp.Or(r.Archive, old.Last.Archive)}
	if own == old.Last {
		return nil
	}
	running, err := metadata.ListServers(ctx, l.metadata)
	if err != nil {
		return err
	}
	if own == old.Previous && len(running) > 0 && time.Since(old.At) < deployMax {
		l.options.Logger.Warn("retention and archive of this address are ignored, because a deploy has just replaced them: to go back, use waltz cluster retention")
		return nil
	}
	if r.Limit == old.Last.Limit {
		r.Limit = ""
	}
	if r.Archive == old.Last.Archive {
		r.Archive = ""
	}
	if err := l.changeRetention(ctx, r); err != nil {
		return err
	}
	if data, err = json.Marshal(asked{Last: own, Previous: old.Last, At: time.Now()}); err == nil {
		_, err = l.metadata.Set(ctx, askedKey, data, version)
	}
	return err
}

// awaitTurn keeps other processes from changing the retention until the store is closed.
func awaitTurn(ctx context.Context, store metadata.Store) error {
	for {
		_, err := store.Announce(ctx, changingKey, []byte("1"), metadata.Absent)
		if !errors.Is(err, metadata.ErrVersion) || retry.Sleep(ctx, 50*time.Millisecond) != nil {
			return err
		}
	}
}

// unused reports whether the log was neither served nor restored yet.
func (l *Log) unused(ctx context.Context) (bool, error) {
	_, assigned, err := metadata.LoadAssignment(ctx, l.metadata)
	if err != nil || assigned != metadata.Absent {
		return false, err
	}
	ancestors, err := metadata.LoadAncestors(ctx, l.metadata)
	return len(ancestors) == 0, err
}

func (l *Log) changeRetention(ctx context.Context, r retention.Request) error {
	unused, err := l.unused(ctx)
	if err != nil {
		return err
	}
	log := retention.Log{Metadata: l.metadata, Cluster: l.cluster, Open: l.options.Server.OpenArchive, New: unused}
	changed, err := log.Change(ctx, r)
	for _, warning := range changed.Warnings {
		l.options.Logger.Warn("archive is set, with a warning", "warning", warning)
	}
	if changed.Retention.Discard {
		l.options.Logger.Warn(retention.DiscardWarning, "retention", retention.ShowLimit(changed.Retention))
	}
	return err
}
