package service_test

import (
	"net/http"
	"time"

	"github.com/waltz-log/waltz/applier/service"
)

func ExampleAllowStale() {
	var s *service.Service // from service.Open
	type Item struct{ Stock int }
	items := service.NewTable[string, Item]("items")

	http.HandleFunc("GET /items/{name}", func(w http.ResponseWriter, r *http.Request) {
		ctx, staleness := service.AllowStale(r.Context(), 200*time.Millisecond)
		item, err := items.Get(ctx, s, r.PathValue("name"))
		if old := staleness(); old.Stale {
			w.Header().Set("As-Of", old.AsOf.Format(time.RFC3339))
		}
		s.Answer(w, item, err)
	})
}
