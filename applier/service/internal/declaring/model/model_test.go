package model_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/modeltest"
	"github.com/waltz-log/waltz/waltz"
)

type (
	sold     struct{ Seat string }
	returned struct{ Seat string }
)

func selling(t *model.Table, needs model.Need) model.Declaration {
	return modeltest.Kind("sold", func(w *model.Writes, s sold) { modeltest.Add(w, t, s.Seat, needs, 1) }, t)
}

func before(fence int, d model.Declaration) model.Declaration {
	return model.Declaration{Type: d.Type, Write: d.Write, Subjects: d.Subjects, Earlier: true, Before: fence}
}

func kind(t *testing.T, all ...model.Declaration) *model.Kind {
	p, err := model.NewProgram(all)
	require.NoError(t, err)
	return p.Kinds[0]
}

func TestMistakesInDeclarations(t *testing.T) {
	seats := modeltest.Table("seats")
	sale := selling(seats, model.NeedsAny)
	for want, all := range map[string][]model.Declaration{
		"there is no kind":          {},
		"the same Go type":          {sale, sale},
		"the same header":           {sale, modeltest.Kind[returned]("sold", nil)},
		"both declared and ignored": {sale, {Header: sale.Header, Ignored: true}},
		"declared twice":            {sale, modeltest.Kind[returned]("returned", nil, modeltest.Table("seats"))},
		"not with waltz_":           {selling(modeltest.Table("waltz_seats"), model.NeedsAny)},
		"two functions":             {sale, before(1, sale), before(1, sale)},
	} {
		_, err := model.NewProgram(all)
		require.ErrorContains(t, err, want)
	}
}

func TestEachFenceHasItsFunction(t *testing.T) {
	on := func(table string) model.Declaration { return selling(modeltest.Table(table), model.NeedsAny) }
	now := on("c")
	now.Subjects = slices.Grow(now.Subjects, 4)
	k := kind(t, before(3, on("b")), now, before(1, on("a")))
	kind(t, now, before(1, on("other"))) // another service in the process has the same declaration
	for fence, want := range []string{"a", "b", "b", "c", "c"} {
		p := k.Under(fence).Evaluate(sold{"A1"})
		require.NoError(t, p.Err)
		require.Equal(t, want, p.Writes[0].Of.Name())
	}
}

func TestColocatedRowsShareAPartitionInEveryLog(t *testing.T) {
	var all []*model.Use
	for _, placement := range []model.Placement{model.Together, model.ByOwnKey, model.ByFunc} {
		for _, name := range []waltz.LockName{"a", "b"} {
			of := &model.Subject{LockName: name + waltz.LockName(placement), Placement: placement}
			for _, key := range []string{"1", "2"} {
				u := modeltest.Use(of, key)
				if placement == model.ByFunc {
					u.Home = "tenant " + key
				}
				all = append(all, u)
			}
		}
	}
	numbers := map[string]waltz.Partition{}
	widest := model.Partitioner{Count: 100, ForKey: func(key string) waltz.Partition { // each key has its own
		if numbers[key] == 0 {
			numbers[key] = waltz.Partition(len(numbers) + 1)
		}
		return numbers[key]
	}}
	for _, a := range all {
		for _, b := range all {
			require.Equal(t, widest.Of(a) == widest.Of(b), a.Colocated(b), "%s and %s", a, b)
		}
	}
}

func TestAWriteChecksWhatItNeeds(t *testing.T) {
	write := func(needs model.Need) *model.Write {
		put, err := kind(t, selling(modeltest.Table("seats"), needs)).Prepare(sold{"A1"})
		require.NoError(t, err)
		return &put.Writes[0]
	}
	insert := write(model.NeedsMissing)
	row, err := insert.Apply(rowtype.Missing)
	require.NoError(t, err)
	_, err = insert.Apply(row)
	require.ErrorContains(t, err, "exists already")
	_, err = write(model.NeedsExisting).Apply(rowtype.Missing)
	require.ErrorIs(t, err, model.ErrNotFound)
}

func TestWrongTransactionsAreRefused(t *testing.T) {
	seats := modeltest.Table("seats")
	var clock int64
	for want, write := range map[string]func(*model.Writes, sold){
		"name the table in its Apply": func(w *model.Writes, _ sold) { modeltest.Add(w, modeltest.Table("other"), "1", model.NeedsAny, 1) },
		"out of seats":                func(*model.Writes, sold) { panic(errors.New("out of seats")) },
		"on the clock": func(w *model.Writes, s sold) {
			clock++
			modeltest.Add(w, seats, s.Seat, model.NeedsAny, clock)
		},
	} {
		put, err := kind(t, modeltest.Kind("sold", write, seats)).Prepare(sold{"A1"})
		if err == nil {
			after, _ := put.Writes[0].Apply(rowtype.Missing)
			put.Rows = []model.ChangedRow{{Use: put.Writes[0].Use, After: after}}
			err = put.Examine(nil, 1)
		}
		require.ErrorContains(t, err, want)
	}
	_, err := kind(t, selling(seats, model.NeedsAny)).Prepare(sold{"\xff"})
	require.ErrorContains(t, err, "would not read back")
}

func TestRecentKeepsKindsApart(t *testing.T) {
	var recent model.Recent
	sale := kind(t, modeltest.Kind[sold]("sold", nil))
	c := &waltz.Committed{Data: []byte(`{"Seat":"A1"}`)}
	first, _ := recent.Parse(sale, c)
	again, _ := recent.Parse(sale, c)
	require.Same(t, first, again)
	other, _ := recent.Parse(kind(t, modeltest.Kind[returned]("returned", nil)), c)
	require.Equal(t, returned{"A1"}, other.Value)
}

// The memory and the tables get the decision's copy of a transaction, so no caller may reach it.
func TestCallersDoNotShareTheirTransaction(t *testing.T) {
	type booked struct{ Seats []string }
	k := kind(t, modeltest.Kind("booked", func(*model.Writes, booked) {}, modeltest.Table("seats")))
	given := booked{[]string{"A1"}}
	p, err := k.Prepare(given)
	require.NoError(t, err)
	var recent model.Recent
	recent.Add(p)
	given.Seats[0] = "changed in the request"
	p.OwnValue().(booked).Seats[0] = "changed in the answer"

	parsed, err := recent.Parse(k, &waltz.Committed{Header: k.Header, Data: p.Data})
	require.NoError(t, err)
	require.Same(t, p.Parsed, parsed)
	require.Equal(t, booked{[]string{"A1"}}, parsed.Value)
}
