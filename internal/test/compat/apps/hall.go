package main

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/app"
	"github.com/waltz-log/waltz/applier/service"
)

// runHall takes the shop's orders as a program on app.Main. The variable FENCE is its fence.
func runHall(context.Context) error {
	o := service.Options{Name: "hall", Fence: number("FENCE"), RequestMax: time.Minute, ReactionLease: time.Second}
	app.Main(o, orderRoutes, orderEvents()...)
	return nil
}
