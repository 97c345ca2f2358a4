package main

import (
	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/archive/objectstore/s3"
	"github.com/waltz-log/waltz/internal/backup/retention"
)

// archiveHelp explains the addresses of archives.
const archiveHelp = `An archive is a folder on another disk, or s3://BUCKET/PREFIX. For a store other than
Amazon's, add ?endpoint=https://HOST:PORT. The credentials are in AWS_ACCESS_KEY_ID and
AWS_SECRET_ACCESS_KEY, or come from an AWS profile or role. The region is in AWS_REGION.`

// retentionFlags say how much of a log is kept, and where.
type retentionFlags struct{ request retention.Request }

// addRetentionFlags adds --retention and --archive. unset says what applies without them.
func (flags *retentionFlags) addRetentionFlags(cmd *command, unset string) {
	f := cmd.Flags()
	f.StringVar(&flags.request.Limit, "retention", "", "how much of the log a storage node keeps: a size such as 256MiB, an age such as 7d or 36h, or none (default: "+unset+")")
	f.StringVar(&flags.request.Archive, "archive", "", "where the whole log is kept: a folder, s3://BUCKET/PREFIX, or none (default: "+unset+")")
	config.Check(f.Lookup("retention"), func(text string) error {
		_, err := retention.Request{Limit: text}.Resolve()
		return err
	})
}

// addEarlierFlags adds the flags for the archives that an existing log has had.
func (flags *retentionFlags) addEarlierFlags(cmd *command) {
	f := cmd.Flags()
	f.StringVar(&flags.request.Earlier, "earlier", "", "the new address of an earlier archive that has moved")
	f.BoolVar(&flags.request.DropEarlier, "drop-earlier", false, "forget the earlier archives, so that you can delete them; refused while the log needs one")
	f.Int64Var(&flags.request.LossMax, "accept-archive-loss", 0, "give up at most this many trimmed transactions FOR GOOD; 1 shows the number. Without --allow-holes: all up to the last one that no archive has, with a new, empty --archive")
	f.BoolVar(&flags.request.AllowHoles, "allow-holes", false, "with --accept-archive-loss: keep all sound packs, and give up only the holes between them")
}

// retentionRequest returns what the flags ask for.
func (flags *retentionFlags) retentionRequest(cmd *invocation) (retention.Request, error) {
	r, err := flags.request.Resolve()
	if err != nil {
		return r, usagef("%w", err)
	}
	if r.Limit != "" && r.Archive == "" && cmd.given("archive") { // such as a variable that is not set
		return r, usagef("--archive is empty: name a folder or s3://BUCKET/PREFIX, or write %s", retention.None)
	}
	for _, address := range []string{r.Archive, r.Earlier} {
		if _, isS3, _ := objectstore.Parse(address); isS3 {
			if _, err := s3.Parse(address); err != nil {
				return r, usagef("archive: %w", err)
			}
		}
	}
	return r, nil
}

// openArchiveAsOperator opens an archive for a command that only checks it. Servers need the
// credentials, but an operator's machine may lack them. Then the archive counts as away.
func openArchiveAsOperator(address string) (objectstore.Store, error) {
	store, err := s3.Open(address)
	if _, wrong := s3.Parse(address); err != nil && wrong == nil {
		return objectstore.Unavailable(address, err), nil
	}
	return store, err
}
