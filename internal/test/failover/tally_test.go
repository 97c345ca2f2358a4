package failover

import (
	"context"
	"errors"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/waltz-log/waltz/app"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
)

// raised raises a counter to a value. Each value is used once, and later ones are higher.
type raised struct{ Counter, Value int64 }

// The rows of the tally's two releases. The second one adds a column in place.
type (
	counter struct {
		ID    int64 `waltz:"key"`
		Value int64
	}
	notedCounter struct {
		ID    int64 `waltz:"key"`
		Value int64
		Note  *string
	}
)

// notedVariable makes the tally its second release.
const notedVariable = "TALLY_NOTED"

// The ways in which the tally reads a counter.
var tallyWays = []string{"get", "list", "query", "report", "decline", "catch-up"}

func runTally() {
	if os.Getenv(notedVariable) != "" {
		serveTally(func(c *notedCounter) *int64 { return &c.Value })
	}
	serveTally(func(c *counter) *int64 { return &c.Value })
}

// serveTally is a service whose counters only grow. R is the type of their rows.
func serveTally[R any](value func(*R) *int64) {
	teamOf := func(id int64) int64 { return id / 2 }
	byTeam := func(team int64) string { return strconv.FormatInt(team, 10) }
	counters := service.NewTable[int64, R]("counters").PartitionBy(func(id int64) string { return byTeam(teamOf(id)) })
	teams := service.NewGroup(counters, "team", func(id int64, _ R) (int64, bool) { return teamOf(id), true }).PartitionBy(byTeam)
	highest := service.NewReport[raised]("highest", reports.Select("SELECT id AS counter, max(value) AS value FROM counters GROUP BY id"))

	query := func(ctx context.Context, s *service.Service, id int64) (n int64, err error) {
		err = s.Read(ctx, func(ctx context.Context, v service.View) error {
			return v.QueryRow(ctx, "SELECT coalesce(max(value), 0) FROM counters WHERE id = $1", id).Scan(&n)
		})
		return n, err
	}
	ways := map[string]func(ctx context.Context, s *service.Service, id int64) (int64, error){
		"get": func(ctx context.Context, s *service.Service, id int64) (int64, error) {
			row, err := counters.Get(ctx, s, id)
			if errors.Is(err, service.ErrNotFound) {
				return 0, nil
			}
			return *value(&row), err
		},
		"list": func(ctx context.Context, s *service.Service, id int64) (int64, error) {
			page, err := teams.Get(ctx, s, teamOf(id), service.Range[int64]{})
			for _, e := range page.Entries {
				if e.Key == id {
					return *value(&e.Row), err
				}
			}
			return 0, err
		},
		"query": query,
		"report": func(ctx context.Context, s *service.Service, id int64) (int64, error) {
			rows, err := highest.Get(ctx, s, "WHERE counter = $1", id)
			if len(rows) == 0 {
				return 0, err
			}
			return rows[0].Value, err
		},
		"decline": func(ctx context.Context, s *service.Service, id int64) (n int64, err error) {
			onlyRead := errors.New("only read")
			_, err = s.Decide(ctx, "", func(d *service.Decision) error {
				row, _, _ := counters.Find(d, id) // after an error, the decision fails anyway
				n = *value(&row)
				return service.Decline(onlyRead)
			})
			if errors.Is(err, onlyRead) {
				return n, nil
			}
			return 0, err
		},
		"catch-up": func(ctx context.Context, s *service.Service, id int64) (int64, error) {
			if err := s.CatchUp(ctx); err != nil {
				return 0, err
			}
			asTheyAre, _ := service.AllowStale(ctx, 0)
			return query(asTheyAre, s, id)
		},
	}

	routes := func(s *service.Service, mux *http.ServeMux) {
		mux.Handle("POST /raise", service.Handle(s, func(d *service.Decision, r raised) error { return d.Put(r) }))
		mux.HandleFunc("GET /{way}/{id}", func(w http.ResponseWriter, r *http.Request) {
			id, _ := strconv.ParseInt(r.PathValue("id"), 10, 64)
			n, err := ways[r.PathValue("way")](r.Context(), s, id)
			s.Answer(w, n, err)
		})
	}
	raise := func(w *service.Writes, r raised) {
		counters.Upsert(w, r.Counter, func(row *R) { *value(row) = max(*value(row), r.Value) })
	}
	app.Main(service.Options{Name: "tally", RequestMax: 3 * time.Second}, routes, service.Apply("raised", raise, counters), highest.Event())
}
