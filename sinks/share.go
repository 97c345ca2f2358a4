package sinks

import (
	"slices"

	"github.com/waltz-log/waltz/applier"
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
	headers := []waltz.Header{}
	for _, s := range all {
		wanted := s.source.sharedHeaders()
		if wanted == nil {
			headers = nil
			break
		}
		for _, h := range wanted {
			if !slices.Contains(headers, waltz.Header(h)) {
				headers = append(headers, waltz.Header(h))
			}
		}
	}
	return share.New(applier.FromClient(client), headers)
}
