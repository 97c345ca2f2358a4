package sinks

import (
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/sinks/internal/share"
	"github.com/waltz-log/waltz/waltz"
)

// SharedLog is a log that several sinks read together.
type SharedLog interface {
	applier.Log
	// Close ends the subscriptions. Call it when the sinks have ended.
	Close() error
}

// Share returns a log for sinks that run in one process. They share one subscription for each
// partition, as long as none of them is far behind.
func Share(client *waltz.Client, all ...*Sink) SharedLog {
	headers := []waltz.Header{void.Header}
	for _, s := range all {
		wanted := s.source.sharedHeaders()
		if wanted == nil {
			headers = nil
			break
		}
		headers = append(headers, wanted...)
	}
	slices.Sort(headers)
	return share.New(applier.FromClient(client), slices.Compact(headers))
}
