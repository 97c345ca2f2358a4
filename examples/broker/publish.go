package main

import (
	"context"
	"encoding/json"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/waltz-log/waltz/applier/service"
)

// publishTo waits for each acknowledgment, so that no message overtakes one that fails.
func publishTo(broker jetstream.JetStream) func(context.Context, []service.Message) error {
	return func(ctx context.Context, batch []service.Message) error {
		for _, m := range batch {
			data, err := json.Marshal(m)
			if err != nil {
				return err
			}
			if _, err := broker.Publish(ctx, "catalog."+m.Kind, data, jetstream.WithMsgID(m.Key)); err != nil {
				return err
			}
		}
		return nil
	}
}
