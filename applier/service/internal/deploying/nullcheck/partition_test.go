package nullcheck_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/nullcheck"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

type row struct {
	Count int64
	Full  *bool
}

// counting returns a program whose transactions are keys. Each counts a row up, and sets its column
// full when the count reaches a limit.
func counting(t *testing.T, limit int64) (*model.Program, *model.Table) {
	table := &model.Table{Name: "counts", KeyType: reflect.TypeFor[string](), RowType: reflect.TypeFor[row]()}
	table.Subject = model.Subject{LockName: "counts", Placement: model.Together, Table: table}
	count := func(u *model.Use, old rowtype.Row) (rowtype.Row, error) {
		var r row
		require.NoError(t, table.Rows.Unpack(u.Key, old, reflect.ValueOf(&r).Elem()))
		r.Count++
		if r.Count == limit {
			r.Full = new(true)
		}
		return table.Rows.Pack(u.Key, reflect.ValueOf(&r).Elem())
	}
	program, err := model.NewProgram([]model.Declaration{{
		Name: "counted", Header: 1, Type: reflect.TypeFor[string](), Subjects: []*model.Subject{&table.Subject},
		Decode: func(c waltz.Committed) (any, error) { return string(c.Data), nil },
		Write: func(w *model.Writes, key any) {
			w.Add(&model.Use{Of: &table.Subject, Key: key.(string)}, model.NeedsAny, rowtype.Missing, count)
		},
	}})
	require.NoError(t, err)
	return program, table
}

// oldTables were written without the column. Each seventh transaction is a dead letter.
type oldTables struct{}

func (oldTables) NextLetter(_ context.Context, _ waltz.Partition, from waltz.ID) (waltz.ID, error) {
	return (from + 6) / 7 * 7, nil
}

func (oldTables) Covers(context.Context, nullcheck.Column, waltz.Partition, waltz.ID) (bool, error) {
	return false, nil
}

func (oldTables) Excuses(*model.Kind, nullcheck.Column) bool { return false }

func TestTheResultDoesNotDependOnTheMemory(t *testing.T) {
	log := waltztest.New(t, 1)
	client, err := waltz.Dial(t.Context(), waltztest.Address, waltz.Options{Schemes: []waltz.Scheme{log.Scheme()}})
	require.NoError(t, err)
	defer client.Close()
	const transactions = 300
	random := rand.New(rand.NewPCG(1, 2))
	counts := map[string]int64{}
	var most int64
	for id := range transactions {
		key := fmt.Sprint(random.IntN(60))
		log.Append(0, waltz.Transaction{Header: 1, Data: []byte(key)})
		if id%7 != 0 {
			counts[key]++
			most = max(most, counts[key])
		}
	}
	for _, limit := range []int64{most, most + 1} {
		for _, bytes := range []int{1 << 20, 2000, 300} {
			program, table := counting(t, limit)
			p := nullcheck.New(nullcheck.Options{
				Program: program, Columns: []nullcheck.Column{{Table: table, Index: 2}}, Log: client, BytesMax: bytes, Logger: slog.Default(),
				Understand: func(c waltz.Committed) (*model.Transaction, error) {
					parsed, err := program.Kinds[0].Parse(&c)
					return &model.Transaction{Committed: c, Parsed: parsed}, err
				},
			}, 0)
			err := p.Start(t.Context(), oldTables{}, transactions-1)
			p.Close()
			_, missed := errors.AsType[*nullcheck.Missed](err)
			require.Equal(t, limit == most, missed, "%d bytes: %v", bytes, err)
			require.Equal(t, missed, err != nil)
		}
	}
}
