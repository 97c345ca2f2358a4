package embedded

import (
	"time"

	"github.com/waltz-log/waltz/waltz"
)

// The settings of a capture's own log. The journal is small, because each erasure writes two new files.
const (
	captureRetention    = "256MiB,1h"
	captureEraseEvery   = 10 * time.Minute
	captureJournalBytes = 16 << 20
	captureCacheBytes   = 4 << 20 // a sink that is further behind reads the files
)

// CaptureOptions returns the options for the log of sinks whose source is PostgreSQL, as waltz sink run
// uses them. Give it the method Hold of each sink that reads the log:
//
//	scheme := embedded.NewScheme(embedded.CaptureOptions(sink.Hold))
//	client, err := waltz.Dial(ctx, sink.Log(), waltz.Options{Schemes: []waltz.Scheme{scheme}})
//
// A new log discards transactions beyond 256 MiB or one hour, unless one of the holds
// still needs them. Their bytes leave the folder within 20 minutes after that. The parameter retention
// of the address sets other limits. An existing log keeps its own.
func CaptureOptions(hold func(waltz.Partition) waltz.ID, more ...func(waltz.Partition) waltz.ID) Options {
	o := Options{NewRetention: captureRetention}
	o.Storage.EraseInterval = captureEraseEvery
	o.Storage.JournalFileBytes = captureJournalBytes
	o.Server.CacheBytesMax = captureCacheBytes
	o.Hold = func(p waltz.Partition) waltz.ID {
		lowest := hold(p)
		for _, other := range more {
			lowest = min(lowest, other(p))
		}
		return lowest
	}
	return o
}
