package heartbeat_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/heartbeat"
)

func TestOnlyAVersionThatWasOutlivedIsRolledBack(t *testing.T) {
	type state = heartbeat.State
	beat := func(age time.Duration, s state) []heartbeat.Beat { return []heartbeat.Beat{{Age: age, State: s}} }
	serving := beat(0, state{})
	stopped := beat(time.Hour, state{Stopped: true})

	for name, c := range map[string]struct {
		higher, lower []heartbeat.Beat
		want          bool
	}{
		"stopped":                  {stopped, serving, true},
		"crashed":                  {beat(time.Minute, state{}), serving, true},
		"the lower one is stuck":   {stopped, beat(0, state{Waiting: "stuck"}), true},
		"the lower one restarts":   {stopped, beat(time.Minute, state{Stopped: true}), true},
		"both serve":               {serving, serving, false},
		"both have stopped":        {stopped, beat(time.Hour-time.Second, state{Stopped: true}), false},
		"the higher one is silent": {nil, serving, false},
		"never ready":              {stopped, beat(0, state{Starting: true}), false},
		"fenced":                   {stopped, beat(0, state{Admit: []string{"--to"}}), false},
		"another log":              {stopped, beat(0, state{Log: "lost"}), false},
	} {
		require.Equal(t, c.want, heartbeat.RolledBack(c.higher, c.lower), name)
	}
}
