package backup

import (
	"time"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/edition"
	"github.com/waltz-log/waltz/internal/text/bytesize"
)

// costlyBytes is the size from which the daily check of a bucket gets a warning.
const costlyBytes = 4 << 30

// CheckPeriod returns an edition's default of [Options.CheckEvery]. Reading a bucket costs money.
func CheckPeriod(number int, s Store) time.Duration {
	if number >= edition.Second && archive.Billed(s) {
		return 30 * DefaultCheckEvery
	}
	return DefaultCheckEvery
}

// warnOfCost logs what edition 2 would save.
func (c *checker) warnOfCost() {
	if _, bytes := c.end.Load().Size(); c.costly && bytes >= costlyBytes {
		c.Logger.Warn("the daily check downloads the whole backup, which the store may bill: edition 2 checks a bucket every 30 days",
			"destination", c.store.String(), "size", bytesize.Show(bytes))
	}
}
