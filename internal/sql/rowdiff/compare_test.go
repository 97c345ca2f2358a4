package rowdiff_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

var columns = []sqltable.Column{
	{Name: "a", Type: schema.Type{Kind: schema.Text}},
	{Name: "b", Type: schema.Type{Kind: schema.Int64}},
	{Name: "c", Type: schema.Type{Kind: schema.Text}},
}

type row = [3]schema.Value

// stream uses one slice for all rows, as the readers of tables do.
func stream(all ...row) rowdiff.Stream {
	return func(each func(rowdiff.Row) error) error {
		var buffer row
		for _, buffer = range all {
			if err := each(buffer[:]); err != nil {
				return err
			}
		}
		return nil
	}
}

// anyRow has values that a collation, a conversion or a separator could mix up.
func anyRow(random *rand.Rand) row {
	huge := strings.Repeat("x", 20_000)
	texts := []schema.Value{schema.Null, {}, {Text: "NULL"}, {Text: "a"}, {Text: "A"}, {Text: "a "}, {Text: "\x00"}, {Text: "\x01"}, {Text: "\xff"}}
	values := append(slices.Clone(texts), schema.Value{Text: huge + "1"}, schema.Value{Text: huge + "2"})
	numbers := []schema.Value{schema.Null, {}, {Int: 1}, {Int: -1}, {Int: 1 << 53}, {Int: 1<<53 + 1}}
	return row{texts[random.IntN(len(texts))], numbers[random.IntN(len(numbers))], values[random.IntN(len(values))]}
}

// damaged returns rows of which a few are left out, repeated or changed.
func damaged(random *rand.Rand, all []row) (out []row) {
	for _, r := range all {
		switch column := random.IntN(len(r)); random.IntN(20) {
		case 0:
			continue
		case 1:
			out = append(out, r)
		case 2, 3:
			r[column] = anyRow(random)[column]
		}
		out = append(out, r)
	}
	random.Shuffle(len(out), func(i, j int) { out[i], out[j] = out[j], out[i] })
	return out
}

// unmatched counts the rows of a key that only one side has.
type unmatched struct{ got, want int }

func unmatchedByMap(c *rowdiff.Comparison, got, want []row) map[string]unmatched {
	times := map[row]int{}
	for _, r := range got {
		times[r]++
	}
	for _, r := range want {
		times[r]--
	}

	all := map[string]unmatched{}
	for r, n := range times {
		if key := c.Wrong(r[:], "").Key; n != 0 {
			all[key] = unmatched{all[key].got + max(0, n), all[key].want + max(0, -n)}
		}
	}
	return all
}

func TestCompareAgreesWithAMap(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 1))
		want := make([]row, random.IntN(40))
		for i := range want {
			want[i] = anyRow(random)
		}
		got := damaged(random, want)
		c := &rowdiff.Comparison{Columns: columns, Keys: 1 + random.IntN(3), ShowValues: true, BytesMax: 300 << random.IntN(14)}

		found := map[string]unmatched{}
		problems := map[string][]string{}
		rows, err := c.Compare(t.Context(), stream(got...), stream(want...), func(d rowdiff.Difference) {
			n := found[d.Key]
			if d.Problem != rowdiff.Missing {
				n.got++
			}
			if d.Problem != rowdiff.Surplus {
				n.want++
			}
			found[d.Key] = n
			problems[d.Key] = append(problems[d.Key], d.Problem)
		})
		require.NoError(t, err)
		require.EqualValues(t, len(got), rows)
		require.Equal(t, unmatchedByMap(c, got, want), found, "seed %d", seed)
		for key, n := range found {
			if n == (unmatched{1, 1}) && c.Keys < len(columns) {
				require.Equal(t, []string{rowdiff.Differing}, problems[key], "seed %d", seed)
			}
		}

		same, _, err := c.Same(t.Context(), stream(got...), stream(want...))
		require.NoError(t, err)
		require.Equal(t, len(found) == 0, same, "seed %d", seed)
	}
}

func TestDifferencesHaveValuesOnlyIfAsked(t *testing.T) {
	got := stream(row{{Text: "x"}, {Int: 4711}, {Text: "a\tsecret"}}, row{{Text: "z"}, {}, {Text: "secret"}})
	want := stream(row{{Text: "x"}, {Int: 1}, schema.Null}, row{{Text: "y"}, {}, {Text: "secret"}})
	for show, lines := range map[bool][]string{
		true:  {`row (a="x") has b=4711 instead of 1, c="a\tsecret" instead of NULL`, `row (a="y") is missing`, `row (a="z") is surplus`},
		false: {`row ("x") differs in b, c`, `row ("y") is missing`, `row ("z") is surplus`},
	} {
		var result rowdiff.Result
		c := rowdiff.Comparison{Columns: columns, Keys: 1, ShowValues: show, BytesMax: 1 << 20}
		_, err := c.Compare(t.Context(), got, want, result.Add)
		require.NoError(t, err)
		require.Equal(t, lines, result.Lines())
		require.Equal(t, "1 missing, 1 surplus, 1 different", result.String())
	}
}

func TestAResultCountsAllAndKeepsTheFirstKeys(t *testing.T) {
	var result rowdiff.Result
	for _, n := range rand.New(rand.NewPCG(1, 2)).Perm(90) {
		result.Add(rowdiff.Difference{Key: fmt.Sprint(10 + n), Problem: rowdiff.Missing})
	}

	require.EqualValues(t, 90, result.Wrong())
	require.Len(t, result.Examples, rowdiff.ExamplesMax)
	require.Equal(t, "29", result.Examples[rowdiff.ExamplesMax-1].Key)
}

func TestAFailedComparisonLeavesNoFile(t *testing.T) {
	folder := t.TempDir()
	t.Setenv("TMPDIR", folder)
	c := rowdiff.Comparison{Columns: columns, Keys: 1, BytesMax: 1}
	some := stream(row{{Text: "a"}}, row{{Text: "b"}}, row{{Text: "c"}})

	broken := errors.New("the connection has ended")
	_, err := c.Compare(t.Context(), func(func(rowdiff.Row) error) error { return broken }, some, nil)
	require.ErrorIs(t, err, broken)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err = c.Compare(ctx, stream(), some, func(rowdiff.Difference) { cancel() })
	require.ErrorIs(t, err, context.Canceled)
	require.NoError(t, os.Remove(folder), "it is empty")

	_, err = c.Compare(t.Context(), some, some, nil)
	require.ErrorContains(t, err, "set TMPDIR")
}
