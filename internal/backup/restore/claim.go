package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
)

// The format versions of a stored claim. They have the same fields.
const (
	claimFormat = 1
	// claimFormatRetention keeps releases without retention from continuing a restore that has one.
	claimFormatRetention = 2
)

// claim is the value of [metadata.RestoreKey].
type claim struct {
	FormatVersion int              `json:"format_version"`
	Cluster       metadata.Cluster `json:"cluster"`
	From          string           `json:"from"`     // cluster key of the backup
	Session       txn.SessionID    `json:"session"`  // of the latest attempt, in all partitions
	Complete      bool             `json:"complete"` // only the cluster's own entry is missing
}

// look reads the claim of an earlier attempt, or makes one. It refuses metadata that has a log.
func (a *attempt) look(ctx context.Context) error {
	a.claim, a.version = claim{FormatVersion: claimFormat, Cluster: a.Founding.Cluster, From: a.Backup.ClusterKey}, metadata.Absent
	switch data, version, err := a.Metadata.Get(ctx, metadata.RestoreKey); {
	case errors.Is(err, metadata.ErrNotFound):
	case err != nil:
		return err
	default:
		if err := json.Unmarshal(data, &a.claim); err != nil {
			return &metadata.KeyError{Op: "decode", Key: metadata.RestoreKey, Err: err}
		}
		a.version = version
	}
	switch {
	case a.claim.FormatVersion > claimFormatRetention:
		return fmt.Errorf("%w: a newer version has begun this restore, so finish it with that one", metadata.ErrNewerFormat)
	case a.claim.From != a.Backup.ClusterKey:
		return fmt.Errorf("%w: a restore of log %s has begun here, but this backup is of log %s: finish that restore, or choose an empty place",
			ErrOccupied, a.claim.From, a.Backup.ClusterKey)
	case a.claim.Complete:
		return nil
	}
	return a.checkNoCluster(ctx)
}

func (a *attempt) checkNoCluster(ctx context.Context) error {
	found, err := metadata.LoadCluster(ctx, a.Metadata)
	switch {
	case errors.Is(err, metadata.ErrNotFound):
		return nil
	case err != nil:
		return err
	}
	return a.hasLog(ctx, found)
}

// hasLog returns the error for metadata that has a cluster.
func (a *attempt) hasLog(ctx context.Context, found metadata.Cluster) error {
	restored := ""
	if all, _ := metadata.LoadAncestors(ctx, a.Metadata); len(all) > 0 { // without them, the error only says less
		last := all[len(all)-1]
		restored = fmt.Sprintf(", which was restored from log %s at %s", last.Key, last.RestoredAt.Format(time.RFC3339))
	}
	return fmt.Errorf("%w: this place has log %s already%s: choose an empty one", ErrOccupied, found.Key, restored)
}

// checkEmpty refuses partitions and storages of another log. It notes the versions of the partitions.
func (a *attempt) checkEmpty(ctx context.Context) error {
	for p, target := range a.Founding.Targets {
		a.partitions = append(a.partitions, &partition{number: txn.Partition(p), target: target})
	}
	err := a.each(ctx, func(ctx context.Context, p *partition) error {
		state, version, err := metadata.LoadPartition(ctx, a.Metadata, p.number)
		if errors.Is(err, metadata.ErrNotFound) {
			version, err = metadata.Absent, nil
		}
		if p.version = version; state.Session > 0 && a.version == metadata.Absent {
			return fmt.Errorf("%w: the metadata has partition %d of another log: choose an empty place", ErrOccupied, p.number)
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, name := range a.storageNames() {
		key, err := a.Storages.ClusterKey(ctx, name)
		if err != nil {
			return err
		}
		if key != "" && key != a.claim.Cluster.Key {
			return fmt.Errorf("%w: storage %s belongs to log %s: give it an empty folder", ErrOccupied, name, key)
		}
	}
	return nil
}

// take takes step 1.
func (a *attempt) take(ctx context.Context) error {
	var seen txn.SessionID
	for _, end := range a.Backup.Ends {
		seen = max(seen, end.Stamp)
	}
	a.claim.Session = max(a.claim.Session, sessionFloor(seen, len(a.Backup.Ancestors), time.Now())) + 1 + rand.N[txn.SessionID](session.DrawMax)
	if a.hasRetention() {
		a.claim.FormatVersion = claimFormatRetention
	}
	if err := a.saveClaim(ctx); err != nil {
		return err
	}
	if err := a.checkNoCluster(ctx); err != nil { // one may have been created before the claim was there
		return errors.Join(err, a.Metadata.Delete(ctx, metadata.RestoreKey, a.version))
	}
	// Releases that don't know the claim create no cluster over partitions that have had a session.
	return overtaken(a.each(ctx, func(ctx context.Context, p *partition) error {
		p.session = a.claim.Session
		return p.save(ctx, a.Metadata, metadata.PartitionState{Session: p.session, Target: p.target})
	}))
}

func (a *attempt) saveClaim(ctx context.Context) error {
	data, err := json.Marshal(a.claim)
	if err == nil {
		a.version, err = a.Metadata.Set(ctx, metadata.RestoreKey, data, a.version)
	}
	return overtaken(err)
}

// overtaken explains the errors that an attempt gets when a later one has begun.
func overtaken(err error) error {
	if r, refused := errors.AsType[*session.RefusedError](err); refused && r.Reason == session.Fenced || errors.Is(err, metadata.ErrVersion) {
		return fmt.Errorf("another process restores into the same place: %w", err)
	}
	return err
}

// The lost log has gone on after the backup, in sessions that the backup never saw. Each claim adds 1 to
// [session.DrawMax] to the number. The restored log begins far above all of them, by two rules:
//
//   - It begins sessionsUnseen above the highest stamp in the backup. That leaves room for at least
//     65,536 sessions of each partition, whatever the clock says.
//   - It begins above a number that grows with the clock, by about one session in two seconds, and with
//     the number of ancestors. So it is also above a lost log that was itself restored and has no record
//     in the backup, above an earlier restore of the same backup, and above the log of a very old backup.
//
// The numbers stay below 2^53 until about 2085, so programs that read JSON as floats get them exactly.
const (
	sessionsUnseen    = session.DrawMax << 16
	sessionsPerSecond = session.DrawMax / 4
	sessionsEpoch     = 1577836800 // 2020-01-01, before the first log was created
)

// sessionFloor returns a number above all sessions of the lost history. seen is the highest stamp in
// the backup, and ancestors the number of ancestors of the backup's log.
func sessionFloor(seen txn.SessionID, ancestors int, now time.Time) txn.SessionID {
	byClock := max(0, now.Unix()-sessionsEpoch)*sessionsPerSecond + int64(ancestors+1)*2*sessionsUnseen
	return max(seen+sessionsUnseen, txn.SessionID(byClock))
}
