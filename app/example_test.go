package app_test

import (
	"context"
	"flag"

	"github.com/waltz-log/waltz/app"
	"github.com/waltz-log/waltz/applier/service"
)

func ExampleMainWith() {
	type Opened struct{ Halls []string }
	opened := service.Apply("opened", func(*service.Writes, Opened) {})

	fence := flag.Int("fence", 0, "the fence of this release")
	define := func() (app.Definition, error) {
		o := service.Options{Name: "seats", Fence: *fence}
		return app.Definition{Options: o, Events: []service.Event{opened}}, nil
	}

	open := func(ctx context.Context, call *app.Call) error {
		return call.WithService(ctx, func(ctx context.Context, s *service.Service) error {
			_, err := s.Decide(ctx, "", func(d *service.Decision) error { return d.Put(Opened{call.Args}) })
			return err
		})
	}

	app.MainWith(define, app.Command{Name: "open", Usage: "open the named halls", Run: open})
}
