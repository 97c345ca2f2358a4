package main

import (
	"encoding/json"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/archive/objectstore/s3"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/metadata"
)

func newBackup() *command {
	return newGroup(&cobra.Command{
		Use:   "backup",
		Short: "Copy a running log to a folder or to S3, and verify the copy",
		Example: `  waltz backup run --log waltz://127.0.0.1:7171 --to /var/backups/waltz
  waltz backup verify --from /var/backups/waltz`,
	}, newBackupRun(new(backupRunFlags)), newBackupVerify(), newBackupPrune(), newBackupAssign())
}

// destinationHelp explains the addresses of backups.
const destinationHelp = `A backup is in a folder, or at s3://BUCKET/PREFIX. For a store other than Amazon's, add
?endpoint=https://HOST:PORT or set AWS_ENDPOINT_URL. The credentials are in
AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or come from an AWS profile or role.
The region is in AWS_REGION.`

// openDestination returns the store of the backup that a flag names.
func openDestination(flag, address string) (backup.Store, error) {
	store, err := s3.Open(address)
	if err != nil {
		return nil, usagef("--%s: %w", flag, err)
	}
	return store, nil
}

// checkDestination returns an error if a text is not the address of a backup. It does not repeat the text.
func checkDestination(text string) error {
	_, isS3, err := objectstore.Parse(text)
	if isS3 {
		_, err = s3.Parse(text)
	}
	return err
}

// earlierBackup is the address of the backup that another one depends on. It is null in JSON if
// there is none.
type earlierBackup struct{ *metadata.EarlierArchive }

func (e earlierBackup) MarshalJSON() ([]byte, error) {
	if e.EarlierArchive == nil {
		return json.Marshal(nil)
	}
	return json.Marshal(e.Address)
}

func (e earlierBackup) String() string {
	if e.EarlierArchive == nil {
		return "nothing"
	}
	return e.Address
}

// backupTime is a time that may be unknown. Then it is null in JSON.
type backupTime struct{ at *time.Time }

func (t backupTime) MarshalJSON() ([]byte, error) { return json.Marshal(t.at) }

func (t backupTime) String() string {
	if t.at == nil {
		return "unknown: the first copy is not finished"
	}
	return fieldText(*t.at)
}

// completeUntil returns the time up to which a backup is complete in all partitions.
func completeUntil(s *backup.State) backupTime {
	if len(s.Ends) == 0 || s.Complete() == 0 {
		return backupTime{}
	}
	return backupTime{new(s.Complete().Time())}
}
