package e2e

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

// tail shows each transaction of a log to a judge once. Those of one partition come in their order.
type tail struct {
	t      testing.TB
	client *waltz.Client
	next   []waltz.ID
	kinds  map[waltz.Header]string
	judge  func(kind string, c waltz.Committed) // kind is "" if it was not named
}

func newTail(t testing.TB, url string, judge func(kind string, c waltz.Committed), kinds ...string) *tail {
	ctx, cancel := context.WithTimeout(t.Context(), patience())
	defer cancel()
	client, err := waltz.Dial(ctx, url, waltz.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	l := &tail{t, client, make([]waltz.ID, client.Partitions()), map[waltz.Header]string{}, judge}
	for _, name := range kinds {
		l.kinds[waltz.NewKind[any](name).Header] = name
	}
	return l
}

// read passes on what is new.
func (l *tail) read() {
	ctx, cancel := context.WithTimeout(l.t.Context(), patience())
	defer cancel()
	for p := range l.next {
		for c, err := range l.client.Read(ctx, waltz.Partition(p), l.next[p], 1<<62) {
			require.NoError(l.t, err)
			l.judge(l.kinds[c.Header], c)
			l.next[p]++
		}
	}
}

// until reads until a condition holds.
func (l *tail) until(what string, holds func() bool) {
	l.t.Helper()
	tick := time.NewTicker(25 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(patience()); ; <-tick.C {
		if l.read(); holds() {
			return
		}
		require.False(l.t, l.t.Failed() || time.Now().After(end), "waited in vain until %s", what)
	}
}
