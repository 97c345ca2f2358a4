package main

import (
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier/service"
)

// runFeeder serves a service whose subscription sends each order to the provider, with the message's key and position.
func runFeeder(ctx context.Context) error {
	feed := func(ctx context.Context, batch []service.Message) error {
		for _, m := range batch {
			if err := callProvider(ctx, m.Event.(ordered).Order, fmt.Sprint(m.Key, " at ", m.Position.ID)); err != nil {
				return err
			}
		}
		return nil
	}

	return serveService(ctx, service.Options{Name: "feeder", RequestMax: time.Minute, ReactionLease: time.Second}, orderRoutes,
		service.Apply("ordered", func(*service.Writes, ordered) {}),
		service.Subscribe("feed", feed, ordered{}).FromBeginning())
}
