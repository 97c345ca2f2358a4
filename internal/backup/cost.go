package backup

import (
	"time"

	"github.com/waltz-log/waltz/internal/archive"
)

// CheckPeriod returns the default of [Options.CheckEvery]. Reading a bucket costs money.
func CheckPeriod(s Store) time.Duration {
	if archive.Billed(s) {
		return 30 * DefaultCheckEvery
	}
	return DefaultCheckEvery
}
