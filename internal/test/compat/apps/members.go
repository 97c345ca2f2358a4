package main

import (
	"context"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
)

type member struct {
	ID    int64 `waltz:"key"`
	Email string
	Team  string
}

type teamSize struct {
	Team            string
	Members, Latest int64
}

// runMembers serves a service with two indexes and a report. With FENCE=1, it stores addresses in lower case from
// that fence on. The variable KEYS_FOR is the time after which idempotency keys expire.
func runMembers(ctx context.Context) error {
	members := service.NewTable[int64, member]("members")
	service.NewUnique(members, "email", func(_ int64, m member) (string, bool) { return m.Email, true })
	inTeam := service.NewGroup(members, "team", func(_ int64, m member) (string, bool) { return m.Team, true })
	sizes := service.NewReport[teamSize]("sizes", reports.Select("SELECT team, count(*) AS members, max(id) AS latest FROM members GROUP BY team"))

	o := service.Options{Name: "members", Fence: number("FENCE"), RequestMax: time.Minute}
	o.RequestKeysFor, _ = time.ParseDuration(os.Getenv("KEYS_FOR")) // it is 0 without the variable

	save := func(w *service.Writes, m member) { members.Put(w, m.ID, m) }
	events := []service.Event{service.Apply("saved", save, members)}
	if o.Fence > 0 {
		saveInLowerCase := func(w *service.Writes, m member) {
			m.Email = strings.ToLower(m.Email)
			save(w, m)
		}
		events = []service.Event{service.Apply("saved", saveInLowerCase, members), service.Before(1, save), sizes.Event()}
	}

	return serveService(ctx, o, func(s *service.Service, mux *http.ServeMux) {
		mux.Handle("POST /members", service.Handle(s, put[member]))
		mux.HandleFunc("GET /teams/{team}", func(w http.ResponseWriter, r *http.Request) {
			page, err := inTeam.Get(r.Context(), s, r.PathValue("team"), service.Range[int64]{})
			var ids []int64
			for _, e := range page.Entries {
				ids = append(ids, e.Key)
			}
			s.Answer(w, ids, err)
		})
	}, events...)
}
