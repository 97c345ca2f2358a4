package reads

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sort"
	"sync"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
)

const (
	recordCount = 10_000
	perOwner    = 10
)

type record struct {
	ID                                     int64 `waltz:"key"`
	Owner                                  int64 `waltz:"index"`
	Updates                                int64
	F0, F1, F2, F3, F4, F5, F6, F7, F8, F9 string
}

const columns = "id, owner, updates, f0, f1, f2, f3, f4, f5, f6, f7, f8, f9"

func (r *record) fields() []*string {
	return []*string{&r.F0, &r.F1, &r.F2, &r.F3, &r.F4, &r.F5, &r.F6, &r.F7, &r.F8, &r.F9}
}

type (
	loaded  struct{ Owner int64 }
	updated struct {
		ID    int64
		Field int
		Value string
	}
	total struct{ Owner, Updates int64 }
)

var (
	records = service.NewTable[int64, record]("records")
	byOwner = service.NewGroup(records, "owner", func(_ int64, r record) (int64, bool) { return r.Owner, true })
	totals  = service.NewReport[total]("totals", reports.Select("SELECT owner, sum(updates) AS updates FROM records GROUP BY owner"))

	events = []service.Event{service.Apply("loaded", applyLoaded, records), service.Apply("updated", applyUpdated, records)}
)

func applyLoaded(w *service.Writes, l loaded) {
	for id := l.Owner * perOwner; id < (l.Owner+1)*perOwner; id++ {
		r := record{ID: id, Owner: l.Owner}
		for _, f := range r.fields() {
			*f = fmt.Sprintf("%0100d", id)
		}
		records.Insert(w, id, r)
	}
}

func applyUpdated(w *service.Writes, u updated) {
	records.Update(w, u.ID, func(r *record) {
		*r.fields()[u.Field] = u.Value
		r.Updates++
	})
}

// weights has the running sums of a Zipfian distribution.
var weights = sync.OnceValue(func() []float64 {
	sums := make([]float64, recordCount)
	sum := 0.0
	for i := range sums {
		sum += 1 / math.Pow(float64(i+1), 0.99)
		sums[i] = sum
	}
	return sums
})

// randomID scatters the popular records over the owners.
func randomID() int64 {
	sums := weights()
	return int64(sort.SearchFloat64s(sums, rand.Float64()*sums[recordCount-1])) * 7919 % recordCount
}

// The reads. Each returns the number of updates of a record, or of all records of its owner.
const (
	get      = "Get"
	staleGet = "stale-Get"
	list     = "Group.Get"
	query    = "Read"
	report   = "report"
	blend    = "blend"
)

// scanner is the rows of any driver.
type scanner interface {
	Next() bool
	Scan(...any) error
	Err() error
}

func sumUpdates(rows scanner) (n int64, _ error) {
	for rows.Next() {
		var r record
		if err := rows.Scan(&r.ID, &r.Owner, &r.Updates, &r.F0, &r.F1, &r.F2, &r.F3, &r.F4, &r.F5, &r.F6, &r.F7, &r.F8, &r.F9); err != nil {
			return 0, err
		}
		n += r.Updates
	}
	return n, rows.Err()
}

func listQuery(table string) string {
	return "SELECT " + columns + " FROM " + table + " WHERE owner = $1 ORDER BY id LIMIT 10"
}

// instances is the side of the service.
type instances []*service.Service

func (all instances) update(ctx context.Context, at int, u updated) error {
	_, err := all[at].Decide(ctx, "", func(d *service.Decision) error { return d.Put(u) })
	return err
}

func (all instances) read(ctx context.Context, at int, way string, id int64) (n int64, err error) {
	s := all[at]
	switch way {
	case staleGet:
		ctx, _ = service.AllowStale(ctx, 0)
		fallthrough
	case get:
		r, err := records.Get(ctx, s, id)
		return r.Updates, err

	case list:
		page, err := byOwner.Get(ctx, s, id/perOwner, service.Range[int64]{Limit: perOwner})
		for _, e := range page.Entries {
			n += e.Row.Updates
		}
		return n, err

	case report:
		found, err := totals.Get(ctx, s, "WHERE owner = $1", id/perOwner)
		if err != nil {
			return 0, err
		}
		return found[0].Updates, nil
	}

	err = s.Read(ctx, func(ctx context.Context, v service.View) error {
		rows, err := v.Query(ctx, listQuery("records"), id/perOwner)
		if err != nil {
			return err
		}
		defer rows.Close()
		n, err = sumUpdates(rows)
		return err
	})
	return n, err
}

func (all instances) catchUp(ctx context.Context) error {
	for _, s := range all {
		if err := s.CatchUp(ctx); err != nil {
			return err
		}
	}
	return nil
}
