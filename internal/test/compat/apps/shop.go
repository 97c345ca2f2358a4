package main

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/service"
)

// runShop serves a service with declared tables and reactions.
func runShop(ctx context.Context) error {
	o := service.Options{Name: "shop", RequestMax: time.Minute, ReactionLease: time.Second}
	routes := func(s *service.Service, mux *http.ServeMux) {
		stockRoutes(s, mux)
		orderRoutes(s, mux)
	}
	return serveService(ctx, o, routes, slices.Concat(stockEvents(), orderEvents())...)
}
