package restore

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/text/bytesize"
)

// Dropped names the settings of a backup's log that the new log lacks, each with its remedy. They belong to the place
// of a log, so no restore can choose them.
func (r Result) Dropped(old *backup.Manifest) (all []string) {
	if limits := old.Retention; limits != nil && !r.Retention.Discard {
		var limit string
		if limits.Bytes > 0 {
			limit += " of " + bytesize.Show(limits.Bytes)
		}
		if limits.Age > 0 {
			limit += fmt.Sprint(" for ", limits.Age)
		}
		all = append(all, "the retention"+limit+": set it again, with a new, empty archive")
	}
	if old.LocksMax > 0 {
		all = append(all, fmt.Sprintf("locks-max=%d: put it into the log's address, or give it to each server", old.LocksMax))
	}
	return all
}
