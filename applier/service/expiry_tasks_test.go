package service_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// A club with each sort of reaction. All that they do is a visit, which must happen once.
type (
	clubMember struct{ RingAt *time.Time }
	clubJoined struct{ First, Last int32 }
	ringSet    struct {
		Member int32
		At     *time.Time
	}
	clubCalled struct{ From, To string }
	clubMet    struct{ From string }
	visited    struct {
		Place, What string
		Rung        *int32
		ID          string
	}
)

var (
	clubMembers = service.NewTable[int32, clubMember]("members").PartitionBy(func(int32) string { return "club" })
	wholeClub   = service.NewKeyGroup(clubMembers, "all", func(int32) string { return "club" }).PartitionBy(func(s string) string { return s })
	clubPlaces  = service.NewTable[string, struct{ Visits int32 }]("places").PartitionBy(func(s string) string { return s })
)

type club struct {
	mu     sync.Mutex
	mails  []string // the keys of the effect
	broken atomic.Bool
	// before is called first in the follow-up and in the fan-out's cause. It may be nil.
	before func()
}

func (c *club) events() []service.Event {
	visit := func(w *service.Writes, place string) {
		clubPlaces.Upsert(w, place, func(p *struct{ Visits int32 }) { p.Visits++ })
	}
	before := func() {
		if c.before != nil {
			c.before()
		}
	}
	return []service.Event{
		service.Apply("joined", func(w *service.Writes, j clubJoined) {
			for n := j.First; n <= j.Last; n++ {
				clubMembers.Put(w, n, clubMember{})
			}
		}, clubMembers),
		service.Apply("ring set", func(w *service.Writes, r ringSet) { clubMembers.Put(w, r.Member, clubMember{r.At}) }, clubMembers),
		service.Apply("called", func(w *service.Writes, c clubCalled) { visit(w, c.From) }, clubPlaces),
		service.Apply("met", func(w *service.Writes, m clubMet) { visit(w, m.From) }, clubPlaces),
		service.Apply("visited", func(w *service.Writes, v visited) {
			if v.Rung != nil {
				clubMembers.Put(w, *v.Rung, clubMember{})
			} else {
				visit(w, v.Place)
			}
		}, clubPlaces, clubMembers),
		service.Effect("mail", func(_ context.Context, key string, called clubCalled) (any, error) {
			if called.To == "nobody" && c.broken.Load() {
				return nil, service.Invalid(errors.New("no address"))
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.mails = append(c.mails, key)
			return nil, nil
		}),
		service.Then("answer", 0, func(d *service.Decision, called clubCalled) error {
			before()
			return d.Put(visited{Place: called.To, What: "answer"})
		}),
		service.At("ring", clubMembers, "ring_at", func(d *service.Decision, member int32, _ clubMember) error {
			return d.Put(visited{What: "ring", Rung: &member, ID: d.NewID().String()})
		}),
		service.Every("tick", "*/20 * * * *", "UTC", func(d *service.Decision, at time.Time) error {
			return d.Put(visited{Place: "clock", What: at.String()})
		}),
		service.ForEach("greet", wholeClub, func(clubMet) string { before(); return "club" },
			func(d *service.Decision, _ clubMet, member int32, _ clubMember) error {
				return d.Put(visited{Place: "club", What: fmt.Sprint("greet ", member)})
			}),
	}
}

func (c *club) mailed() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.mails)
}

// apart returns a partition key that is in another partition than one.
func (s site) apart(from string) string {
	log := s.log.Client()
	for n := 0; ; n++ {
		if key := fmt.Sprint("place ", n); log.PartitionFor(key) != log.PartitionFor(from) {
			return key
		}
	}
}

// record appends a record of a reaction, as an operator's command does.
func (s site) record(p waltz.Partition, key string, r *reaction.Record) {
	s.log.Append(p, waltz.Transaction{Header: reaction.Header, Data: r.Data(), Key: key, Unseen: waltz.ID(len(s.log.All(p)))})
}

// shortenLeases repeats the last claim of each lane with a shorter lease. The owner renews its claims no sooner than
// before, so a standby takes it for paused.
func (s site) shortenLeases(lease time.Duration) {
	last := map[reaction.Lane]reaction.Record{}
	for _, c := range s.logged("waltz.claim:") {
		r, err := reaction.Parse(c.Data)
		require.NoError(s.t, err)
		last[reaction.Lane{Service: r.Service, Reaction: r.Reaction, Partition: c.Partition}] = r
	}

	for lane, r := range last {
		r.Claim.Number++
		r.Claim.Pace.LeaseMS = lease.Milliseconds()
		s.record(lane.Partition, lane.ClaimKey(r.Claim.Number), &r)
	}
}

// requireKeysOnce fails if the log has an idempotency key twice, as it has if a task has run twice.
func (s site) requireKeysOnce() {
	s.t.Helper()
	seen := map[string]bool{}
	for _, c := range s.logged("waltz.") {
		key := fmt.Sprint(c.Partition, " ", c.Key)
		require.False(s.t, seen[key], key)
		seen[key] = true
	}
}

// expireTasks moves the horizon until the database has no key that begins with one of some texts. It
// returns the generation.
func (s site) expireTasks(generation int64, prefixes ...string) int64 {
	s.t.Helper()
	left := func(prefix string) bool { return s.keyRows(prefix) > 0 }
	for began := time.Now(); slices.ContainsFunc(prefixes, left); {
		generation++
		require.Less(s.t, time.Since(began), waitMax, "keys stay: %q", prefixes)
		s.pass(generation, generation)
		// A sweep that waits for another partition does not end. Without this, moves would outrun the others.
		moved := time.Now()
		soon(s.t, "a sweep", func() bool {
			return s.keyRows(horizon.RecordPrefix) <= 3*s.partitions || time.Since(moved) > time.Second
		})
	}
	return generation
}

func TestKeysOfSettledTasksExpire(t *testing.T) {
	onEachSystem(t, 2, func(t *testing.T, s site) {
		if s.system != "sqlite" {
			testrun.Long(t)
		}
		s = s.clocked()
		var c club
		c.broken.Store(true)
		far := s.apart("club")
		ring := s.log.Now().Truncate(time.Second)
		before := s.start(c.events()...)
		before.put(clubJoined{1, 3}, clubCalled{"club", far}, clubCalled{far, "nobody"}, clubMet{far}, ringSet{1, &ring})
		s.outcomes("greet", 4)
		s.outcomes("answer", 2)
		s.outcomes("mail", 1)
		rung := s.outcomes("ring", 1)
		soon(t, "a dead letter", func() bool { return len(s.logged("waltz.aside:")) == 1 })
		require.NoError(t, before.stop())

		s = s.expiring()
		r := s.start(c.events()...)
		s.horizonAt(1)
		r.put(clubCalled{far, "club"})
		s.outcomes("answer", 3)
		s.outcomes("mail", 2)
		r.put()
		first := "waltz.claim:test:mail:0:0000000000000000"
		settled := []string{first, "waltz.done:test:mail", "waltz.done:test:answer", "waltz.done:test:greet", "waltz.due:test:greet", "waltz.done:test:ring", "waltz.due:test:ring"}
		generation := s.expireTasks(1, settled...)
		require.Equal(t, 1, s.keyRows("waltz.aside:"))

		// The timer is set to the same time again, which is a new task.
		r.put(ringSet{1, &ring})
		again := s.outcomes("ring", 2)
		require.NotEqual(t, string(rung[0].Data), string(again[1].Data), "its new ID")

		// The dead letter is retried, and keeps its outcome from then on.
		c.broken.Store(false)
		letter, _ := reaction.DeadLettered(s.logged("waltz.aside:")[0].Key)
		retry := reaction.Record{Step: reaction.Retry, Service: "test", Reaction: "mail", Range: &reaction.Range{First: letter.ID, Last: letter.ID}, Stable: true}
		s.record(letter.Partition, letter.AskKey(time.Now()), &retry)
		s.outcomes("mail", 3)
		r.put()
		s.expireTasks(generation, "waltz.due:test:ring", "waltz.done:test:ring")
		require.Equal(t, 1, s.keyRows("waltz.done:test:mail"))
		require.NoError(t, r.stop())

		for _, s := range []site{s, s.emptied()} {
			r := s.start(c.events()...)
			mails := len(c.mailed())
			r.put(clubCalled{far, "club"})
			s.outcomes("mail", mails+1)
			s.outcomes("answer", mails+1)
			s.awaitKeyRows("waltz.due:test:greet", 0)
			require.NoError(t, r.stop())
			require.Len(t, c.mailed(), mails+1)
		}
		s.outcomes("greet", 4)
		s.outcomes("ring", 2)
		s.requireKeysOnce()
	})
}

// An instance pauses in an attempt. Another one settles the task, and its keys expire.
func TestPausedAttemptCommitsNothingAfterExpiry(t *testing.T) {
	for _, task := range []string{"answer", "greet"} {
		synctest.Test(t, func(t *testing.T) {
			s := onSQLite(t, 2).clocked().expiring().withoutMemory()
			far := s.apart("club")
			paused := make(chan struct{})
			resume := make(chan struct{})
			var called atomic.Bool
			slow := club{before: func() {
				if !called.Swap(true) {
					close(paused)
					<-resume
				}
			}}
			r := s.start(slow.events()...)
			s.horizonAt(1)
			outcomes := 1
			if r.put(clubJoined{1, 2}); task == "answer" {
				r.put(clubCalled{far, "club"})
			} else {
				r.put(clubMet{far})
				outcomes = 3
			}
			<-paused
			s.shortenLeases(100 * time.Millisecond)
			s.leased(100 * time.Millisecond).start(new(club).events()...)
			s.outcomes(task, outcomes)
			r.put()
			s.expireTasks(1, "waltz.done:test:"+task, "waltz.due:test:"+task)
			close(resume)
			time.Sleep(time.Second)
			s.outcomes(task, outcomes)
			require.Empty(t, s.logged("waltz.aside:"))
			s.requireKeysOnce()
		})
	}
}

// A fenced instance remembers an old instant, and is admitted again when its key has expired.
func TestScheduleRunsNoExpiredInstantAgain(t *testing.T) {
	testrun.Long(t)
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1).clocked().expiring().withoutMemory()
		tick := service.Every("tick", "*/20 * * * *", "UTC", func(d *service.Decision, _ time.Time) error { return d.Put(funded{"clock", 1}) })
		s.start(onFunded, tick)
		s.horizonAt(1)
		time.Sleep(time.Second)
		next := s.emptied().fenced(1)
		next.Version = 2
		next.OwnDatabase = true
		next.start(onFunded, tick)
		time.Sleep(time.Second)
		s.pass(2, 3)
		soon(t, "an instant", func() bool { return len(s.logged("waltz.done:test:tick")) > 0 })
		time.Sleep(time.Second)
		s.expireTasks(3, s.logged("waltz.due:test:tick")[0].Key)
		time.Sleep(time.Second)
		instants := len(s.logged("waltz.due:test:tick"))

		s.rollBack(fence.Terms{Version: 1, Features: []string{horizon.Feature}})
		time.Sleep(time.Second)
		require.Len(t, s.logged("waltz.due:test:tick"), instants)
		s.log.Advance(20 * time.Minute)
		s.outcomes("tick", instants+1)
		s.requireKeysOnce()
	})
}

// The task that lists the rows is a dead letter, so a retry may list them again.
func TestFanOutKeepsItsRowsWhileTheyMayBeListed(t *testing.T) {
	testrun.Long(t)
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1).clocked().expiring()
		var c club
		held := s.with(func(o *service.Options) { o.HoldReactions = true }).start(c.events()...)
		held.put(clubJoined{1, 2}, clubMet{"club"})
		var cause waltz.Committed
		for _, tx := range s.log.All(0) {
			if tx.Header == waltz.NewKind[any]("met").Header {
				cause = tx
			}
		}
		// An instance has recorded a row and has died. An operator has dead-lettered its task.
		lane := reaction.Lane{Service: "test", Reaction: "greet"}
		task := reaction.Task{Lane: lane, ID: cause.ID, Stamp: cause.Stamp}
		due := reaction.Due{Row: "1", FanOut: &reaction.FanOut{Position: reaction.Position{ID: cause.ID}, Stamp: cause.Stamp, Key: "k"}}
		for key, record := range map[string]reaction.Record{
			lane.FanOutKey(&due): {Step: reaction.BecameDue, Due: &due},
			task.AsideKey(0):     {Step: reaction.SetAside, ByOperator: true},
		} {
			record.Service = lane.Service
			record.Reaction = lane.Reaction
			s.record(0, key, &record)
		}
		r := s.start(c.events()...)
		s.horizonAt(1)
		s.outcomes("greet", 1)
		r.put()
		generation := s.expireTasks(1, "waltz.done:test:greet")
		s.pass(generation+1, generation+1)
		time.Sleep(time.Second)
		require.Equal(t, 1, s.keyRows("waltz.due:test:greet"))
	})
}
