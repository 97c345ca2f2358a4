package failover

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"
)

const (
	// tallyWriters is the number of counters that are raised all the time. Each has one writer.
	tallyWriters = 4
	// cursed is a further counter, which gets the dead letters. It is in a team of its own.
	cursed = tallyWriters
)

// tallyWrite is an acknowledged write.
type tallyWrite struct {
	raised
	acknowledged time.Time
}

// tallyRead is a successful read.
type tallyRead struct {
	raised
	way, instance string
	began         time.Time
}

// tallyCallers write and read counters, and record the successes.
type tallyCallers struct {
	instances []*program

	mu     sync.Mutex
	last   int64 // the highest value that was sent
	writes []tallyWrite
	reads  []tallyRead
}

// start starts a writer for each counter, and a reader for each way at each instance.
func (c *tallyCallers) start(ctx context.Context, seed uint64) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	var streams uint64
	repeat := func(pause time.Duration, do func(*rand.Rand)) {
		streams++
		rng := rand.New(rand.NewPCG(seed, streams))
		running.Go(func() {
			for wait(ctx, time.Duration(rng.Int64N(int64(pause)))) {
				do(rng)
			}
		})
	}

	// A read that follows a write at once has the best chance to miss it.
	for id := range int64(tallyWriters) {
		repeat(100*time.Millisecond, func(rng *rand.Rand) {
			if c.write(ctx, c.instances[rng.IntN(len(c.instances))], raised{id, c.nextValue()}) == nil {
				_ = c.read(ctx, c.instances[rng.IntN(len(c.instances))], tallyWays[rng.IntN(len(tallyWays))], id)
			}
		})
	}
	for _, p := range c.instances {
		for _, way := range tallyWays {
			repeat(100*time.Millisecond, func(rng *rand.Rand) { _ = c.read(ctx, p, way, rng.Int64N(cursed+1)) })
		}
	}

	return func() {
		cancel()
		running.Wait()
	}
}

func (c *tallyCallers) nextValue() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last++
	return c.last
}

func (c *tallyCallers) write(ctx context.Context, p *program, r raised) error {
	body, _ := json.Marshal(r) // it can't fail
	if _, err := call(ctx, http.MethodPost, p.url+"/raise", "", body); err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.writes = append(c.writes, tallyWrite{r, time.Now()})
	return nil
}

func (c *tallyCallers) read(ctx context.Context, p *program, way string, id int64) error {
	r := tallyRead{raised: raised{Counter: id}, way: way, instance: p.name, began: time.Now()}
	text, err := get(ctx, fmt.Sprintf("%s/%s/%d", p.url, way, id))
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, &r.Value); err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.reads = append(c.reads, r)
	return nil
}

// failure is a failover of the database.
type failure struct {
	last int64     // the highest value that the old primary may have got
	over time.Time // from then on, no instance could reach the old primary
}

// judge returns the wrong reads, and how many acknowledged writes were lost. survived has the events of the log.
// The callers must have stopped.
func (c *tallyCallers) judge(survived map[raised]bool, failovers []failure) (wrong []string, lost int) {
	kept := map[int64][]tallyWrite{}
	for _, w := range c.writes {
		if survived[w.raised] {
			kept[w.Counter] = append(kept[w.Counter], w)
		} else {
			lost++
		}
	}

	for _, r := range c.reads {
		said := fmt.Sprintf("%s at %s, %s: counter %d has %d", r.way, r.instance, r.began.Format(time.StampMicro), r.Counter, r.Value)
		for _, w := range kept[r.Counter] {
			if w.acknowledged.Before(r.began) && w.Value > r.Value {
				wrong = append(wrong, fmt.Sprintf("%s, but %d was acknowledged %s earlier", said, w.Value, r.began.Sub(w.acknowledged)))
				break
			}
		}

		if r.Value == 0 || survived[r.raised] {
			continue
		}
		if !mayShowLost(r, failovers) {
			wrong = append(wrong, said+", which the log has lost")
		}
	}
	return wrong, lost
}

// mayShowLost reports whether a read began before the end of a failover that can have lost its value.
func mayShowLost(r tallyRead, failovers []failure) bool {
	for _, f := range failovers {
		if r.Value <= f.last {
			return r.began.Before(f.over)
		}
	}
	return false
}
