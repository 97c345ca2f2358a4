package digests

import (
	"encoding/json"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/modeltest"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/waltz"
)

// Instances of different releases compare their sums, so these must never change.
const format1 = `{"windows":[{"number":94668480,"group":0,
	"sides":[{"service":"ours","parts":[1.5034821391391295e19,4.713023592697848e18,9.884674281526917e18],"coverage":11185775191906508508,
	"columns":{"t.id":2931096733,"t.n":4044667060,"t.tags":3876118055,"t.text":949529954},"layouts":["fd4b338ce658e63b"]}]}],
	"layouts":{"fd4b338ce658e63b":{"t.id":"text","t.n":"int64","t.tags":"textmap of number {}","t.text":"text?"}},
	"tallies":[{"copies":[{"service":"ours"},{"service":"theirs"}],"since":"2000-01-01T00:00:00Z","compared":0,"missed":0,"met":true}],"revision":1}`

func TestDigestsKeepTheirFormat(t *testing.T) {
	type row struct {
		N    int32
		Text *string
		Tags map[string]int
	}
	table := modeltest.Table("t")
	table.RowType = reflect.TypeFor[row]()
	program, err := model.NewProgram([]model.Declaration{modeltest.Kind("set", func(*model.Writes, row) {}, table)})
	require.NoError(t, err)
	first, err := table.Rows.Pack("a", reflect.ValueOf(&row{N: 1}).Elem())
	require.NoError(t, err)
	second, err := table.Rows.Pack("a", reflect.ValueOf(&row{1, new("é"), map[string]int{"x": 1, "y": 2}}).Elem())
	require.NoError(t, err)

	synctest.Test(t, func(t *testing.T) {
		var c contract.Catalog
		for _, name := range []string{"ours", "theirs"} {
			c.SignOn(&contract.Build{Service: name, Served: true, Tables: []*contract.Table{{Lock: "t", Columns: table.Rows.String()}}}, name, time.Now())
		}
		ours := contract.Resident{Build: c.Services[0].Builds[0], In: &contract.Database{}}
		r := New(program, 1, false)
		r.Learn(&c, ours)

		for id, change := range []Change{{After: first}, {Before: first, After: second}, {Before: second}} {
			change.RowID = model.RowID{Of: &table.Subject, Key: "a"}
			change.By = &model.Transaction{Committed: waltz.Committed{ID: waltz.ID(id), Stamp: 1, Time: time.Now()}, Parsed: &model.Parsed{Kind: program.Kinds[0]}}

			// The first commit stores only a dead letter, and must not count.
			for effects := range 2 {
				r.Written(0, r.Begin([]*model.Transaction{change.By}), []Change{change}, 0)
				r.Committed(0, effects, 0)
			}

			// The answer to each write is lost.
			r.Publish(&c, ours.Copy(), true)
		}

		text, err := json.Marshal(c.Comparison)
		require.NoError(t, err)
		require.JSONEq(t, format1, string(text))
	})
}
