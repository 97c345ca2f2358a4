package service_test

import (
	"database/sql"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sqldb"
)

type holding[T any] struct{ V T }

func holds[T any]() service.Event { return service.Apply("held", func(*service.Writes, holding[T]) {}) }

// forgetGoTypes changes the deploy metadata as a release does that has no Go types in it.
func (s site) forgetGoTypes() {
	text := regexp.MustCompile(`,"go_types":\[".*?"\]`).ReplaceAllString(s.sql(`SELECT record FROM waltz_service_records`)[0], "")
	require.NoError(s.t, sqldb.Exec(s.t.Context(), s.address, `UPDATE waltz_service_records SET record = '`+text+`'`))
}

// narrowing tests a change from the type Old to New, which can read fits and not misfit.
func narrowing[Old, New any](t *testing.T, fits, misfit Old) {
	s := onSQLite(t, 1)
	s.after([]service.Event{holds[Old]()}, holding[Old]{fits})
	s.after([]service.Event{holds[New]()})
	s.after([]service.Event{holds[Old]()}, holding[Old]{misfit})
	const want = `the kind "held" can't read a transaction in the log, so the tables could not be rebuilt: transaction 1 of partition 0`
	s.refuses(want, holds[New]())
	s.forgetGoTypes()
	s.refuses(want, holds[New]())
	s.after([]service.Event{holds[Old]()})
}

// word reads only lower case.
type word string

func (w *word) UnmarshalText(text []byte) error {
	*w = word(text)
	if string(text) != strings.ToLower(string(text)) {
		return errors.New("want lower case")
	}
	return nil
}

func TestAReleaseThatCannotReadItsLogIsRefused(t *testing.T) {
	narrowing[float64, int64](t, 9, 9.5)
	narrowing[int64, uint32](t, 1, -1)
	narrowing[int64, float64](t, 1, 1<<53+1)
	narrowing[string, uuid.UUID](t, uuid.Max.String(), "a")
	narrowing[string, []byte](t, "YQ==", "a")
	narrowing[string, word](t, "a", "A")
	narrowing[any, string](t, "a", 1.0)
	narrowing[any, funded](t, map[string]any{"Wallet": "a"}, map[string]any{"Purse": "a"})
	narrowing[[]int, [2]int](t, []int{1, 2}, []int{1, 2, 3})
}

// code has a method whose rule a test changes, as a release would.
type code string

var codeLength = 1

func (c *code) UnmarshalText(text []byte) error {
	*c = code(text)
	if len(text) != codeLength {
		return errors.New("wrong length")
	}
	return nil
}

func TestAChangedMethodIsTriedOnAnOldTransaction(t *testing.T) {
	s := onSQLite(t, 1)
	s.after([]service.Event{holds[code]()}, holding[code]{"a"})
	codeLength = 2
	defer func() { codeLength = 1 }()
	s.refuses("wrong length", holds[code]())
}

func TestDeadLettersDoNotRefuseANarrowerType(t *testing.T) {
	s := onSQLite(t, 1)
	s.raw(0, "held", `{"V":"not a number"}`)
	s.raw(0, "held", `{"V":1}`)
	s.after([]service.Event{holds[float64]()})
	s.after([]service.Event{holds[int64]()})
	s.raw(0, "held", `{"V":300}`)
	s.after([]service.Event{holds[int64]()})
	s.refuses("transaction 2 of partition 0", holds[int8]())
}

func TestNullTypes(t *testing.T) {
	type bill struct {
		PaidAt sql.NullTime    `waltz:"null"`
		Fee    sql.Null[int64] `waltz:"null"`
		Old    sql.NullBool    `waltz:"notnull"`
	}
	bills := service.NewTable[int64, bill]("bills")
	billed := service.Apply("billed", func(w *service.Writes, b bill) { bills.Put(w, b.Fee.V, b) }, bills)
	onEachSystem(t, 1, func(t *testing.T, s site) {
		r := s.with(func(o *service.Options) { o.MemoryMax = -1 }).start(billed)
		open := bill{Fee: sql.Null[int64]{V: 5, Valid: true}}
		paid := bill{PaidAt: sql.NullTime{Time: time.Unix(1, 0).UTC(), Valid: true}}
		r.put(open, paid)
		require.Equal(t, []string{`5|{"Bool":false,"Valid":false}`}, s.sql(`SELECT fee, old FROM bills WHERE paid_at IS NULL`))
		for key, want := range map[int64]bill{5: open, 0: paid} {
			got, err := bills.Get(t.Context(), r.Service, key)
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	})
}

type (
	credentials struct {
		Name string
		Hash string `json:"-"`
	}
	// shown hides its hash with a method.
	shown struct{ Name, Hash string }
	// masked hides itself.
	masked  string
	profile struct {
		Hash  string
		Tags  []string
		Login credentials
	}
)

func (s shown) MarshalJSON() ([]byte, error) { return json.Marshal(credentials{Name: s.Name}) }
func (masked) MarshalText() ([]byte, error)  { return []byte("***"), nil }

var profiles = service.NewTable[string, profile]("profiles")

// changing puts a value whose kind changes a row that exists.
func changing[T any](t *testing.T, value T, change func(p *profile, v T)) (*running, error) {
	r := onSQLite(t, 1).start(
		service.Apply("created", func(w *service.Writes, p profile) { profiles.Put(w, "a", p) }, profiles),
		service.Apply("changed", func(w *service.Writes, v T) { profiles.Update(w, "a", func(p *profile) { change(p, v) }) }, profiles))
	r.put(profile{Tags: []string{"old"}})
	return r, r.tryPut(value)
}

func TestWhatApplyStoresIsNotDropped(t *testing.T) {
	type patch struct {
		Tags []string `json:",omitempty"`
	}
	refused := func(r *running, err error) string {
		require.Equal(t, service.CodeInvalid, r.CodeOf(err), "%v", err)
		require.Contains(t, r.logged(), "a transaction is refused because of its type")
		return err.Error()
	}
	require.Contains(t, refused(changing(t, credentials{"a", "x"}, func(p *profile, c credentials) { p.Hash = c.Hash })),
		"the field Hash would not read back as it was written, and the column hash of the table profiles depends on it")
	refused(changing(t, shown{"a", "x"}, func(p *profile, s shown) { p.Hash = s.Hash }))
	refused(changing(t, holding[masked]{"x"}, func(p *profile, h holding[masked]) { p.Hash = string(h.V) }))
	refused(changing(t, holding[[]*credentials]{[]*credentials{{"a", "x"}}}, func(p *profile, h holding[[]*credentials]) { p.Hash = h.V[0].Hash }))
	refused(changing(t, patch{[]string{}}, func(p *profile, v patch) {
		if v.Tags != nil {
			p.Tags = v.Tags
		}
	}))
	require.Contains(t, refused(changing(t, credentials{"a", "x"}, func(p *profile, c credentials) { p.Login = c })), "the column login has JSON, which would drop Hash")
	refused(changing(t, holding[string]{"x"}, func(p *profile, h holding[string]) { p.Login.Hash = h.V }))

	// What no row depends on may be dropped.
	_, err := changing(t, credentials{"a", "cache"}, func(p *profile, c credentials) { p.Hash = c.Name })
	require.NoError(t, err)
	_, err = changing(t, patch{[]string{}}, func(p *profile, v patch) { p.Tags = v.Tags })
	require.NoError(t, err)
}

func TestADroppedFieldThatChoosesRows(t *testing.T) {
	box := service.NewSandbox(service.Apply("changed", func(w *service.Writes, c credentials) {
		if c.Hash != "" {
			profiles.Delete(w, c.Name)
		}
	}, profiles))
	require.ErrorContains(t, box.Given(credentials{"a", "x"}), "which rows the kind changes depends on it")
}

func TestAMistakeOfTheDeveloperIsLoggedOnce(t *testing.T) {
	r := onSQLite(t, 1).start(holds[map[string]any]())
	require.Error(t, r.tryPut(holding[map[string]any]{map[string]any{"a": "\xc4"}}))
	require.Empty(t, r.logged())
	for range 2 {
		require.Equal(t, service.CodeInvalid, r.CodeOf(r.do(func(d *service.Decision) error {
			return d.Put(holding[map[string]any]{map[string]any{"a": 1}})
		})))
	}
	require.Equal(t, 1, strings.Count(r.logged(), "an interface loses its type"))
}
