package main

import (
	"flag"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/waltz-log/waltz/applier/metrics"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
)

type teamSize struct {
	Team            string
	Members, Latest int64
}

var (
	_      = service.NewUnique(members, "email", func(_ int64, m member) (string, bool) { return m.Email, true })
	inTeam = service.NewGroup(members, "team", func(_ int64, m member) (string, bool) { return m.Team, true })
	sizes  = service.NewReport[teamSize]("sizes", reports.Select("SELECT team, count(*) AS members, max(id) AS latest FROM members GROUP BY team"))

	fence      = flag.Int("fence", 0, "Options.Fence")
	keysFor    = flag.Duration("keys", 0, "Options.RequestKeysFor")
	withReport = flag.Bool("report", false, "keep the report sizes")
	lower      = flag.Bool("lower", false, "store addresses in lower case, from fence 1 on")
)

func (program) configure(o *service.Options, events []service.Event) []service.Event {
	o.Fence = *fence
	o.RequestKeysFor = *keysFor
	if *lower {
		events = []service.Event{service.Apply("saved", saveInLowerCase, members), service.Before(1, save)}
	}
	if *withReport {
		events = append(events, sizes.Event())
	}
	return events
}

func saveInLowerCase(w *service.Writes, s saved) {
	for _, m := range s.Members {
		m.Email = strings.ToLower(m.Email)
		members.Put(w, m.ID, m)
	}
}

func (program) addRoutes(s *service.Service) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.ForServices(s))
	http.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	http.HandleFunc("GET /teams/{team}", func(w http.ResponseWriter, r *http.Request) {
		page, err := inTeam.Get(r.Context(), s, r.PathValue("team"), service.Range[int64]{})
		var ids []int64
		for _, e := range page.Entries {
			ids = append(ids, e.Key)
		}
		s.Answer(w, ids, err)
	})
	http.HandleFunc("GET /sizes", func(w http.ResponseWriter, r *http.Request) {
		rows, err := sizes.Get(r.Context(), s, "ORDER BY team")
		s.Answer(w, rows, err)
	})
}
