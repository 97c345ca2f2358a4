package main

import (
	"flag"
	"net/http"

	"github.com/waltz-log/waltz/applier/service"
)

var (
	_      = service.NewUnique(members, "email", func(_ int64, m member) (string, bool) { return m.Email, true })
	inTeam = service.NewGroup(members, "team", func(_ int64, m member) (string, bool) { return m.Team, true })
	fence  = flag.Int("fence", 0, "Options.Fence")
)

func (program) configure(o *service.Options) { o.Fence = *fence }

func (program) addRoutes(s *service.Service) {
	http.HandleFunc("GET /teams/{team}", func(w http.ResponseWriter, r *http.Request) {
		page, err := inTeam.Get(r.Context(), s, r.PathValue("team"), service.Range[int64]{})
		var ids []int64
		for _, e := range page.Entries {
			ids = append(ids, e.Key)
		}
		s.Answer(w, ids, err)
	})
}
