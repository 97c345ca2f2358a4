package embedded

import (
	"context"

	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/storage"
)

func (o Options) retentionRequest() retention.Request {
	r := retention.Request{
		Limit: o.Retention, Archive: o.Archive, Earlier: o.EarlierArchive, DropEarlier: o.DropEarlierArchives, LossMax: o.AcceptArchiveLoss,
		AllowHoles: o.AllowHoles,
	}
	if o.OnArchiveLoss != nil {
		r.Review = new(retention.Review(o.OnArchiveLoss))
	}
	return r
}

// checkNewRetention refuses a retention before a log is created for it.
func checkNewRetention(ctx context.Context, o Options, c metadata.Cluster) error {
	log := retention.Log{Cluster: c, Open: o.Server.OpenArchive, Dir: o.Dir}
	return log.CheckNew(ctx, o.retentionRequest())
}

// recoverRetention stores the retention that the storage keeps, if the metadata is an older copy.
func recoverRetention(ctx context.Context, o Options, m metadata.Store, s *storage.Storage) error {
	recovered, err := retention.Recover(ctx, m, s.Settings())
	if recovered {
		o.Logger.Warn("the retention in the metadata is older than the storage, and is brought up to date")
	}
	return err
}

// setRetention stores the retention that the options ask for, and returns the one that applies.
func (f *folder) setRetention(ctx context.Context, o Options) (metadata.Retention, error) {
	log := retention.Log{Metadata: f.metadata, Cluster: f.cluster, Open: o.Server.OpenArchive, Dir: o.Dir, New: f.unused()}
	if log.New {
		o = f.origin.complete(o)
	}
	changed, err := log.Change(ctx, o.retentionRequest())
	if err != nil {
		return metadata.Retention{}, err
	}
	for _, warning := range changed.Warnings {
		o.Logger.Warn("archive is set, with a warning", "warning", warning)
	}
	switch r := changed.Retention; {
	case !r.Limited():
	case f.origin.Held && o.Hold == nil && o.Listen != "":
		o.Logger.Warn("nothing is trimmed, since only the program that has created this log knows what it still needs", "dir", o.Dir)
	case r.Discard && !f.origin.Held:
		o.Logger.Warn(retention.DiscardWarning, "retention", retention.ShowLimit(r))
	}
	return changed.Retention, nil
}

// unused reports whether no partition has ever had a session. Such a log is still being created,
// also if a crash has interrupted that.
func (f *folder) unused() bool {
	for _, r := range f.storage.Replicas() {
		if r.ClosedBy != nil || r.Promise.Promised != 0 {
			return false
		}
	}
	return true
}
