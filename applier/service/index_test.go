package service_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

func oneBook(number int64, how string, to book) shelved {
	return shelved{[]bookChange{{bookKey{Number: number}, how, to}}}
}

// counted is a decision that lists shelf a, and puts the length of that into a wallet. between is called after its first list.
func counted(executions *int, between func()) func(*service.Decision) error {
	return func(d *service.Decision) error {
		page, err := onShelf.List(d, "a", service.Range[bookKey]{})
		if err != nil {
			return err
		}
		if *executions++; *executions == 1 {
			between()
		}
		return d.Put(funded{"count", int32(len(page.Entries))})
	}
}

func TestAListHasNoPhantoms(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change            shelved
		executions, count int
	}{
		"insert":           {oneBook(3, "put", book{Shelf: "a"}), 2, 2},
		"move in":          {oneBook(2, "move", book{Shelf: "a"}), 2, 2},
		"move out":         {oneBook(1, "move", book{Shelf: "b"}), 2, 0},
		"replace":          {oneBook(1, "put", book{}), 2, 0},
		"delete":           {oneBook(1, "delete", book{}), 2, 0},
		"change of a row":  {oneBook(1, "retitle", book{Title: "new"}), 2, 1},
		"in another group": {oneBook(2, "delete", book{}), 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := onSQLite(t, 1)
			reader, other := s.start(onShelved, onFunded), s.start(onShelved, onFunded)
			other.put(oneBook(1, "put", book{Shelf: "a"}), oneBook(2, "put", book{Shelf: "b"}))
			_, err := volumes.Get(t.Context(), reader.Service, bookKey{Number: 2}) // the reader has caught up
			require.NoError(t, err)
			executions := 0
			require.NoError(t, reader.do(counted(&executions, func() { other.put(c.change) })))
			require.Equal(t, c.executions, executions)
			require.Equal(t, []string{fmt.Sprint("count|", c.count)}, reader.rows(2, allWallets))
		})
	}
}

func TestAListWaitsForAMemberInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		r := s.start(onShelved, onFunded)
		r.put(oneBook(1, "put", book{Shelf: "a"}))
		s.log.Delay(100 * time.Millisecond)
		var writer sync.WaitGroup
		writer.Go(func() { require.NoError(t, r.tryPut(oneBook(2, "put", book{Shelf: "a"}))) })
		synctest.Wait()
		executions := 0
		require.NoError(t, r.do(counted(&executions, func() {})))
		writer.Wait()
		require.Equal(t, 2, executions, "the first one only finds its lists and loads its rows")
		require.Equal(t, []string{"count|2"}, r.rows(2, allWallets))
	})
}

// The instance knows that such an execution is outdated, so the caller must not get its error.
func TestAnErrorIsNotBasedOnAListThatLacksAnOwnWrite(t *testing.T) {
	for name, fail := range map[string]func() error{
		"error": func() error { return errors.New("no such book") },
		"panic": func() error { panic("no such book") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := onSQLite(t, 1)
				r := s.start(onShelved)
				r.put(oneBook(1, "put", book{Code: "a"}))
				synctest.Wait() // the memory has a feed of its own
				s.log.SuspendFeed()
				require.NoError(t, r.tryPut(oneBook(1, "put", book{Code: "b"})))
				time.AfterFunc(100*time.Millisecond, s.log.ResumeFeed)
				require.NoError(t, r.do(func(d *service.Decision) error {
					_, found, err := byCode.Find(d, "b")
					if err == nil && !found {
						return fail()
					}
					return cmp.Or(err, service.Unchanged())
				}))
			})
		})
	}
}

func TestWritersOfAGroupDontConflict(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	one, other := s.start(onShelved), s.start(onShelved)
	one.put(oneBook(0, "put", book{Shelf: "a"})) // an instance's first decision may conflict with its own fence
	executions := 0
	require.NoError(t, one.do(func(d *service.Decision) error {
		err := d.Put(oneBook(1, "put", book{Shelf: "a"}))
		if executions++; executions == 1 {
			other.put(oneBook(2, "put", book{Shelf: "a"}))
		}
		return err
	}))
	require.Equal(t, 1, executions)
}

// fill puts books on shelf a.
func (r *running) fill(count int64) {
	var s shelved
	for n := range count {
		s.Changes = append(s.Changes, oneBook(n, "put", book{Shelf: "a"}).Changes...)
		if len(s.Changes) == 100 || n == count-1 {
			r.put(s)
			s = shelved{}
		}
	}
}

func TestALongListIsOneLock(t *testing.T) {
	t.Parallel()
	r := onSQLite(t, 1).start(onShelved, onFunded)
	r.fill(600)
	require.NoError(t, r.do(counted(new(int), func() {})))
	require.Equal(t, []string{"count|600"}, r.rows(2, allWallets))
}

// The memory has only the start of a long group. The tables may be ahead when the rest is read.
func TestALongListIsOfOneMoment(t *testing.T) {
	t.Parallel()
	t.Run("own writer", func(t *testing.T) { testLongListOfOneMoment(t, false) })
	t.Run("foreign writer", func(t *testing.T) { testLongListOfOneMoment(t, true) })
}

func testLongListOfOneMoment(t *testing.T, foreign bool) {
	var during atomic.Pointer[func()] // is called when a list next looks at a row
	numbers := service.NewTable[int, wallet]("numbers")
	all := service.NewKeyGroup(numbers, "all", func(int) bool {
		if during.Load() == nil || !bytes.Contains(debug.Stack(), []byte("(*Decision).list")) { // checks in the background call it, too
			return true
		}
		if f := during.Swap(nil); f != nil {
			(*f)()
		}
		return true
	})
	type edited struct{ Put, Delete []int }
	s := onSQLite(t, 1)
	r := s.start(service.Apply("edited", func(w *service.Writes, e edited) {
		for _, n := range e.Put {
			numbers.Put(w, n, wallet{})
		}
		for _, n := range e.Delete {
			numbers.Delete(w, n)
		}
	}, numbers))
	r.put(edited{Put: rand.Perm(100)})

	overtake := sync.OnceFunc(func() {
		if foreign { // the memory then drops the start of the group
			s.raw(0, "edited", `{"Delete":[99]}`, waltz.LockName("numbers").Int(99), waltz.LockName("numbers.all").Text("true"))
			r.put()
		} else {
			r.put(edited{Delete: []int{99}})
		}
	})
	var lengths []int
	require.NoError(t, r.do(func(d *service.Decision) error {
		during.Store(&overtake)
		page, err := all.List(d, true, service.Range[int]{Limit: 64})
		if err == nil {
			lengths = append(lengths, len(page.Entries))
		}
		return cmp.Or(err, service.Unchanged())
	}))
	require.Equal(t, []int{64}, lengths, "the first execution has ended with an error")
}

func TestAValueThatIsGivenUpInFlightFindsNoRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		r := s.start(onShelved, onFunded)
		r.put(oneBook(1, "put", book{Code: "x"}))
		s.log.Delay(100 * time.Millisecond)
		var writer sync.WaitGroup
		writer.Go(func() { require.NoError(t, r.tryPut(oneBook(1, "retitle", book{Code: "y"}))) })
		synctest.Wait()
		require.NoError(t, r.do(func(d *service.Decision) error {
			e, _, err := byCode.Find(d, "x")
			return cmp.Or(err, d.Put(funded{cmp.Or(e.Row.Code, "nobody"), 1}))
		}))
		writer.Wait()
		require.Equal(t, []string{"nobody|1"}, r.rows(2, allWallets))
	})
}

func TestAUniqueValueIsTakenOnce(t *testing.T) {
	onEachSystem(t, 1, func(t *testing.T, s site) {
		instances := []*running{s.start(onShelved), s.start(onShelved)}
		require.Equal(t, 3, race(t, instances, 24, func(d *service.Decision, i int) error {
			return d.Put(oneBook(int64(i), "put", book{Code: []string{"a", "A", "b", "B", "a "}[i%5]}))
		}))
		r := instances[0]
		a, err := byCode.Get(t.Context(), r.Service, "a")
		require.NoError(t, err)
		b, err := byCode.Get(t.Context(), instances[1].Service, "b")
		require.NoError(t, err)

		err = r.tryPut(oneBook(a.Key.Number, "retitle", book{Code: "B"}))
		require.ErrorIs(t, err, service.ErrDuplicate)
		require.ErrorContains(t, err, `books.code "b" is taken already`)
		r.put(shelved{[]bookChange{{a.Key, "retitle", book{Code: "b"}}, {b.Key, "retitle", book{Code: "a"}}}})
		swapped, err := byCode.Get(t.Context(), instances[1].Service, "b")
		require.NoError(t, err)
		require.Equal(t, a.Key, swapped.Key)

		r.put(oneBook(a.Key.Number, "delete", book{}))
		_, err = byCode.Get(t.Context(), instances[1].Service, "b")
		require.Equal(t, service.CodeNotFound, r.CodeOf(err))
	})
}

func TestTheReaderOfAUniqueValueDecidesAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		code   string
		change shelved
		want   string
	}{
		"it is taken":     {"y", oneBook(2, "put", book{Code: "y", Title: "second"}), "second"},
		"it is given up":  {"x", oneBook(1, "retitle", book{Code: "z", Title: "first"}), "nobody"},
		"its row changes": {"x", oneBook(1, "retitle", book{Code: "x", Title: "new"}), "new"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := onSQLite(t, 1)
			reader, other := s.start(onShelved, onFunded), s.start(onShelved, onFunded)
			reader.put(oneBook(1, "put", book{Code: "x", Title: "first"}))
			change := sync.OnceFunc(func() { other.put(c.change) })
			require.NoError(t, reader.do(func(d *service.Decision) error {
				e, _, err := byCode.Find(d, c.code)
				if err != nil {
					return err
				}
				change()
				return d.Put(funded{cmp.Or(e.Row.Title, "nobody"), 1})
			}))
			require.Equal(t, []string{c.want + "|1"}, reader.rows(2, allWallets))
			_, err := byCode.Get(t.Context(), reader.Service, "x")
			require.Equal(t, c.want == "nobody", err != nil)
		})
	}
}

func TestAValueThatIsTakenMeanwhileDeclines(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	one, other := s.start(onShelved), s.start(onShelved)
	overtake := sync.OnceFunc(func() { other.put(oneBook(2, "put", book{Code: "X"})) })
	require.ErrorIs(t, one.do(func(d *service.Decision) error {
		defer overtake()
		return d.Put(oneBook(1, "put", book{Code: "x"}))
	}), service.ErrDuplicate)
}

// A table for other programs to write.
type tagged struct {
	ID       int64 `waltz:"key"`
	Tag, Box string
}

var (
	tags     = service.NewTable[int64, tagged]("tags")
	byTag    = service.NewUnique(tags, "tag", func(_ int64, t tagged) (string, bool) { return t.Tag, t.Tag != "" })
	inBox    = service.NewGroup(tags, "box", func(_ int64, t tagged) (string, bool) { return t.Box, t.Box != "" })
	onTagged = service.Apply("tagged", func(w *service.Writes, t tagged) { tags.Put(w, t.ID, t) }, tags)
	tagRow   = waltz.LockName("tags").Int
	tagLock  = waltz.LockName("tags.tag").Text
	boxLock  = waltz.LockName("tags.box").Text
)

// box returns the IDs in a box, as a decision sees them.
func (r *running) box(name string) (ids []int64, _ error) {
	err := r.do(func(d *service.Decision) error {
		page, err := inBox.List(d, name, service.Range[int64]{})
		ids = nil
		for _, e := range page.Entries {
			ids = append(ids, e.Key)
		}
		return cmp.Or(err, service.Unchanged())
	})
	return ids, err
}

func (r *running) requireBox(name string, want ...int64) {
	r.t.Helper()
	ids, err := r.box(name)
	require.NoError(r.t, err)
	require.Equal(r.t, want, ids)
}

func TestAnotherProgramMustTakeTheLocksOfIndexes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		r := s.start(onTagged)
		r.put(tagged{1, "x", "a"})
		r.requireBox("a", 1)
		r.requireBox("b")
		lock, err := inBox.Lock("a")
		require.NoError(t, err)
		require.Equal(t, boxLock("a"), lock)

		s.raw(0, "tagged", `{"ID":2,"Tag":"y","Box":"a"}`, tagRow(2), tagLock("y"), boxLock("a"))
		r.requireBox("a", 1, 2)
		require.ErrorIs(t, r.tryPut(tagged{3, "y", ""}), service.ErrDuplicate)

		s.raw(0, "tagged", `{"ID":2,"Tag":"y","Box":"b"}`, tagRow(2), boxLock("b")) // not that of its old box
		s.raw(0, "tagged", `{"ID":4,"Tag":"z"}`, tagRow(4))
		settle()
		letters := s.sql(`SELECT transaction_id FROM waltz_dead_letters WHERE state = 'dead' ORDER BY 1`)
		require.Len(t, letters, 2)
		require.Contains(t, r.logged(), "without the lock of the index tags.box")
		for _, box := range []string{"a", "b"} {
			_, err = r.box(box)
			require.ErrorAs(t, err, new(*txcontext.IncompleteError), box)
			_, err = inBox.Get(t.Context(), r.Service, box, service.Range[int64]{})
			require.ErrorAs(t, err, new(*txcontext.IncompleteError), box)
		}
		require.Equal(t, service.CodeUnavailable, r.CodeOf(r.tryPut(tagged{5, "z", ""})))
		r.put(tagged{5, "other", "c"})
		page, err := inBox.Get(t.Context(), r.Service, "c", service.Range[int64]{})
		require.NoError(t, err)
		require.Len(t, page.Entries, 1, "all others go on")

		retry := func() {
			for _, text := range letters {
				var id waltz.ID
				require.NoError(t, json.Unmarshal([]byte(text), &id))
				s.retry(id)
			}
			settle()
		}
		retry()
		require.Equal(t, letters, s.sql(`SELECT transaction_id FROM waltz_dead_letters WHERE state = 'dead' ORDER BY 1`), "nothing was repaired")

		require.NoError(t, r.stop())
		r = s.start(onTagged.AcceptUnlocked())
		retry()
		require.Contains(t, s.version(2).findingsAt("refusal", onTagged), "without the lock of tags.box")
		r.requireBox("a", 1)
		r.requireBox("b", 2)
	})
}

func TestADuplicateOfAnotherProgramIsNamedAndCanBeRepaired(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	r := s.start(onTagged)
	r.put(tagged{1, "x", ""})
	s.raw(0, "tagged", `{"ID":2,"Tag":"x"}`, tagRow(2), tagLock("x"))
	_, err := byTag.Get(t.Context(), r.Service, "x")
	require.ErrorContains(t, err, `tags.tag "x" is not unique: the rows "1" and "2" have this value`)
	r.put(tagged{1, "x", "a"}, tagged{1, "y", ""})
	e, err := byTag.Get(t.Context(), r.Service, "x")
	require.NoError(t, err)
	require.EqualValues(t, 2, e.Key)
}

func TestListsHaveWhatWasImportedWithoutLocks(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	r := s.start(onTagged.AcceptUnlocked())
	r.put(tagged{1, "", "a"}, tagged{2, "", "b"})
	r.requireBox("a", 1)
	r.requireBox("b", 2)
	s.raw(0, "tagged", `{"ID":1,"Box":"b"}`)
	r.requireBox("a")
	r.requireBox("b", 1, 2)

	type moved struct{ ID int64 }
	require.NoError(t, r.stop())
	r = s.start(onTagged.AcceptUnlocked(), service.Apply("moved", func(w *service.Writes, m moved) {
		tags.Update(w, m.ID, func(t *tagged) { t.Box = "c" })
	}, tags).AcceptUnlocked())
	r.requireBox("c")
	s.raw(0, "moved", `{"ID":2}`) // only the old row tells its box
	r.requireBox("c", 2)
}

type (
	member struct{ Tenant, Name string }
	mail   struct{ Address string }
	joined struct {
		Key  member
		Mail mail
	}
)

func joining(declare func(*service.Table[member, mail])) service.Event {
	t := service.NewTable[member, mail]("members").PartitionBy(func(m member) string { return m.Tenant })
	declare(t)
	return service.Apply("joined", func(w *service.Writes, j joined) { t.Insert(w, j.Key, j.Mail) }, t)
}

func addressOf(k member, m mail) (member, bool) { return member{k.Tenant, m.Address}, true }

func TestAValueIsUniqueWithinItsPartitionKey(t *testing.T) {
	t.Parallel()
	var byAddress *service.Unique[member, mail, member]
	r := onSQLite(t, 4).start(joining(func(t *service.Table[member, mail]) {
		byAddress = service.NewUnique(t, "address", addressOf).PartitionBy(func(m member) string { return m.Tenant })
	}))
	for n := range 8 {
		tenant := fmt.Sprint("tenant", n)
		r.put(joined{member{tenant, "ann"}, mail{"a"}})
		require.ErrorIs(t, r.tryPut(joined{member{tenant, "bob"}, mail{"a"}}), service.ErrDuplicate)
		require.NoError(t, r.do(func(d *service.Decision) error { // the index chooses the partition
			e, err := byAddress.Get(d.Context(), r.Service, member{tenant, "a"})
			return cmp.Or(err, d.Put(joined{member{tenant, e.Key.Name + "2"}, mail{"b"}}))
		}))
	}
	require.Equal(t, []string{"8"}, r.rows(1, `SELECT count(*) FROM members WHERE name = 'ann2'`))
}

func TestMistakesInIndexesAreExplained(t *testing.T) {
	t.Parallel()
	type table = *service.Table[member, mail]
	tenant := func(m member) string { return m.Tenant }
	for want, declare := range map[string]func(table){
		"unique only within its partition key": func(t table) { service.NewUnique(t, "address", addressOf) },
		"must have the same partition key":     func(t table) { service.NewGroup(t, "address", addressOf) },
		"members.Address: want a name":         func(t table) { service.NewGroup(t, "Address", addressOf) },
		"members.a is declared twice": func(t table) {
			service.NewGroup(t, "a", addressOf).PartitionBy(tenant)
			service.NewUnique(t, "a", addressOf).PartitionBy(tenant)
		},
		"must give the partition key of the row": func(t table) {
			service.NewGroup(t, "a", addressOf).PartitionBy(func(m member) string { return m.Name })
		},
		"a []string can't be in an index": func(t table) {
			service.NewKeyGroup(t, "a", func(member) []string { return nil }).PartitionBy(func([]string) string { return "" })
		},
		"a netip.Addr would be sorted as a string": func(t table) {
			service.NewSortedGroup(t, "a", func(k member, _ mail) (member, netip.Addr, bool) { return k, netip.Addr{}, true }).PartitionBy(tenant)
		},
		"its result depends on the clock": func(t table) {
			calls := 0
			service.NewSortedGroup(t, "a", func(k member, _ mail) (member, int, bool) {
				calls++
				return k, calls, true
			}).PartitionBy(tenant)
		},
		"has more than 500 bytes": func(t table) {
			service.NewSortedGroup(t, "a", func(k member, _ mail) (member, string, bool) { return k, strings.Repeat("x", 500), true }).PartitionBy(tenant)
		},
		`members.a, for the key "t/n": panic: no`: func(t table) {
			service.NewKeyGroup(t, "a", func(member) member { panic("no") }).PartitionBy(tenant)
		},
	} {
		require.ErrorContains(t, service.NewSandbox(joining(declare)).Given(joined{member{"t", "n"}, mail{"a"}}), want)
	}

	b := service.NewSandbox(onTagged)
	require.NoError(t, b.Given(tagged{1, "x", "a"}, tagged{2, "", "a"}, tagged{3, "", "b"}, tagged{4, "", "b"}))
	require.ErrorContains(t, b.Given(tagged{5, "x", ""}), "declined in partition 0 at transaction 3")
	list := func(box string, r service.Range[int64]) (next string, code service.Code) {
		_, err := b.When(func(d *service.Decision) error {
			page, err := inBox.List(d, box, r)
			next = page.Next
			return cmp.Or(err, service.Unchanged())
		})
		return next, b.CodeOf(err)
	}
	own, _ := list("a", service.Range[int64]{Limit: 1})
	other, _ := list("b", service.Range[int64]{Limit: 1})
	for _, r := range []service.Range[int64]{
		{Limit: -1},
		{Cursor: "not base64"},
		{Cursor: "junk"},
		{Cursor: strings.Repeat("A", 1<<20)},
		{Cursor: own[:8]},
		{Cursor: other},
		{Cursor: own, Descending: true},
	} {
		_, code := list("a", r)
		require.Equal(t, service.CodeInvalid, code, "%.20s", r.Cursor)
	}
	require.PanicsWithValue(t, "service: the index late is declared after its table was used: declare it beside the table, before Open", func() {
		service.NewKeyGroup(tags, "late", func(int64) bool { return true })
	})
}
