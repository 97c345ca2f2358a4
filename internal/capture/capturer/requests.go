package capturer

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/waltz"
)

// asked is the sum of some requests.
type asked struct {
	tables    map[capture.TableName]string // with the reason
	positions []capture.LSN
	mark      waltz.ID // there is no other request up to here
}

// inbox gathers the requests of sinks until the session takes them.
type inbox struct {
	arrived chan struct{}

	mu    sync.Mutex
	asked asked
}

func newInbox(answered waltz.ID) *inbox {
	return &inbox{arrived: make(chan struct{}, 1), asked: asked{mark: answered}}
}

// run reads requests from the log, until that fails or ctx ends.
func (in *inbox) run(ctx context.Context, o *Options, from waltz.ID) error {
	header := o.Name.Header(capture.KindRequest)
	wanted := waltz.SubscribeOptions{Partition: capture.Partition, From: from, Headers: []waltz.Header{header}}
	for batch, err := range logscan.Batches(ctx, o.Log, wanted, logscan.Endless, 0) {
		if err != nil {
			return fmt.Errorf("read requests from the log: %w", err)
		}
		var requests []capture.Request
		for i := range batch.Transactions {
			record := &batch.Transactions[i]
			if record.Header != header {
				continue
			}
			var request capture.Request
			if json.Unmarshal(record.Data, &request) != nil {
				o.Logger.Warn("a request to the capturer is malformed, and is skipped", "transaction", record.ID)
				continue
			}
			requests = append(requests, request)
		}
		in.put(requests, batch.HighWaterMark)
	}
	return nil
}

func (in *inbox) put(requests []capture.Request, mark waltz.ID) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.asked.mark = mark
	for _, request := range requests {
		for _, table := range request.Tables {
			if in.asked.tables == nil {
				in.asked.tables = map[capture.TableName]string{}
			}
			in.asked.tables[table] = fmt.Sprintf("sink %s has asked for it: %s", request.Sink, request.Reason)
		}
		if request.Position != 0 {
			in.asked.positions = append(in.asked.positions, request.Position)
		}
		parallel.Wake(in.arrived)
	}
}

// take returns what was asked since the last call.
func (in *inbox) take() asked {
	in.mu.Lock()
	defer in.mu.Unlock()
	taken := in.asked
	in.asked = asked{mark: taken.mark}
	return taken
}
