package service_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

type hookFired struct {
	Customer, Hook string
	Weight         float64
}

var (
	hookRows    = service.NewTable[string, struct{ N int }]("hooks").PartitionBy(func(key string) string { return key })
	onHookFired = service.Apply("fired", func(w *service.Writes, f hookFired) {
		hookRows.Upsert(w, f.Hook, func(r *struct{ N int }) { r.N++ })
	}, hookRows)
	hookCustomer = service.SubjectField(func(f *hookFired) *string { return &f.Customer })
)

func TestOneSubjectLeavesSlotsToOthersInAllPartitions(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 5)
	answered, answer := context.WithCancel(t.Context())
	defer answer()
	var hanging atomic.Int64
	r := s.start(onHookFired, service.Effect("call", func(_ context.Context, _ string, f hookFired) (any, error) {
		if f.Customer == "slow" {
			hanging.Add(1)
			<-answered.Done()
		}
		return nil, nil
	}).With(service.ReactionOptions{Subject: hookCustomer, Timeout: time.Hour}))
	for hook := range 30 {
		require.NoError(t, r.tryPut(hookFired{Customer: "slow", Hook: fmt.Sprint(hook)}))
	}
	soon(t, "the subject has its slots", func() bool { return hanging.Load() >= 4 })
	r.put(hookFired{Customer: "well", Hook: "0"})
	s.outcomes("call", 1)
	require.EqualValues(t, 4, hanging.Load())
	answer()
	s.outcomes("call", 31)
}

func TestWrongSubjectsAreRefused(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	followUp := service.Then("next", 0, func(*service.Decision, hookFired) error { return nil })
	for want, o := range map[string]service.ReactionOptions{
		"want a pointer to the cause": {Subject: service.SubjectField(func(f *funded) *string { return &f.Wallet })},
		"is a float64":                {Subject: service.SubjectField(func(f *hookFired) *float64 { return &f.Weight })},
		"address of a stored field":   {Subject: service.SubjectField(func(f *hookFired) *string { return new(f.Customer + f.Hook) })},
		"also for a zero":             {Subject: service.SubjectField(func(*hookFired) *string { return nil })},
		"needs a Subject":             {SubjectConcurrency: 1},
		"SubjectConcurrency":          {Subject: hookCustomer, Concurrency: 2, SubjectConcurrency: 3},
	} {
		s.refuses(want, onHookFired, followUp.With(o))
	}
	schedule := service.Every("noon", "0 12 * * *", "UTC", func(*service.Decision, time.Time) error { return nil })
	s.refuses("have no subject", onHookFired, schedule.With(service.ReactionOptions{Subject: hookCustomer}))
}

func TestAnEffectThatSucceedsAfterItsDiscardIsLogged(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	discarded, discard := context.WithCancel(t.Context())
	defer discard()
	post := postOffice{reply: func(_ context.Context, l lent) (any, error) {
		<-discarded.Done()
		return map[string]any{"with a result": announced(l)}[l.Book], nil
	}}
	r := s.start(withLibrary(post.effect())...)
	r.put(lent{"with a result"}, lent{"without"})
	soon(t, "both calls run", func() bool { return len(post.calls()) == 2 })
	record := reaction.Record{Step: reaction.Discarded, Service: s.Name, Reaction: "announce", ByOperator: true}
	for _, c := range s.log.All(0) {
		if c.Header == txn.HeaderOf("lent") {
			task := reaction.Task{Lane: reaction.Lane{Service: s.Name, Reaction: "announce"}, ID: c.ID, Stamp: c.Stamp}
			s.log.Append(0, waltz.Transaction{Header: reaction.Header, Key: task.DoneKey(), Data: record.Data()})
		}
	}
	discard()
	require.NoError(t, r.stop())
	require.Equal(t, 2, strings.Count(r.logged(), "has succeeded after its task was discarded"))
}
