package reactioncheck

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/waltz"
)

// errBehind means that the tables lack more of the log than a quick check may search.
var errBehind = errors.New("the tables are far behind the log")

// quickSearchMax is how many transactions a quick check searches in a partition.
const quickSearchMax = 10_000

// Source says where the records of a service's reactions are.
type Source struct {
	Service string
	Log     *waltz.Client
	Index   *reaction.Index // nil if no tables follow the log
	LogIDs  []string        // for FindHold: see [reaction.Hold]
	Quick   bool            // fail instead of searching for long
}

// Recorded has the reactions that have begun in one partition. It reads a claim only when that is needed, because the
// claims of dropped reactions may be only in the archive.
type Recorded struct {
	Source
	partition waltz.Partition
	lanes     []reaction.Lane // of all services
	adopted   reaction.Adoptions
	claims    map[string]*reaction.Claim

	// These are from the part of the log that the index lacks.
	later  map[reaction.Lane]waltz.ID // the first claims of the lanes that have begun there
	latest map[reaction.Lane]waltz.ID // the last claims
	hold   reaction.Hold
}

// Read finds the reactions of a partition in the index, and in the part of the log that the index lacks.
func (s Source) Read(ctx context.Context, p waltz.Partition) (*Recorded, error) {
	r := &Recorded{Source: s, partition: p, adopted: reaction.Adoptions{}, claims: map[string]*reaction.Claim{}}
	r.later = map[reaction.Lane]waltz.ID{}
	r.latest = map[reaction.Lane]waltz.ID{}
	end, err := s.Log.HighWaterMark(ctx, p)
	if err != nil {
		return nil, err
	}
	if r.mark() > end { // the log has lost transactions, so the keys are no index of it
		r.Index = nil
	}
	if r.mark() != waltz.None {
		if r.lanes, err = s.Index.AllLanes(ctx, p); err != nil {
			return nil, err
		}
		if r.adopted, err = s.Index.Adoptions(ctx, p); err != nil {
			return nil, err
		}
	}
	if s.Quick && end-r.mark() > quickSearchMax {
		return nil, errBehind
	}
	return r, r.search(ctx, r.mark(), end)
}

// mark returns the last transaction that the index has.
func (r *Recorded) mark() waltz.ID {
	if r.Index == nil {
		return waltz.None
	}
	return r.Index.Mark(r.partition)
}

func (r *Recorded) search(ctx context.Context, after, end waltz.ID) error {
	o := waltz.SubscribeOptions{Partition: r.partition, From: after + 1, HeadersOnly: true, BufferBytes: 256 << 10}
	_, err := logscan.Read(ctx, r.Log, o, end, func(c *waltz.Committed) bool {
		lane, is := reaction.LaneOf(c.Key, r.partition)
		if is {
			r.latest[lane] = c.ID
		} else if c.Header == reaction.Header {
			r.hold.NoteKey(c.Key, r.Service, r.LogIDs...)
			r.adopted.NoteKey(c.Key, r.Service)
		}
		if is && !slices.Contains(r.lanes, lane) {
			r.lanes = append(r.lanes, lane)
			r.later[lane] = c.ID
		}
		return true
	})
	return err
}

func (r *Recorded) has(name string) bool { return slices.Contains(r.lanes, r.lane(name)) }

func (r *Recorded) names() (all []string) {
	for _, l := range r.lanes {
		if l == r.lane(l.Reaction) && l.Reaction != reaction.StableMarker {
			all = append(all, l.Reaction)
		}
	}
	return all
}

// lane returns the lane that the log has recorded for a name, or else a lane of the service itself.
func (r *Recorded) lane(name string) reaction.Lane {
	return r.adopted.Lane(r.Service, name, r.partition)
}

// laneFor returns the lane that a reaction of the release would run.
func (r *Recorded) laneFor(d *Declared) reaction.Lane {
	return reaction.Lane{Service: cmp.Or(d.MovedFrom, r.Service), Reaction: d.Name, Partition: r.partition}
}

// claim returns a claim of a reaction that has begun. All its claims have the same causes and start.
func (r *Recorded) claim(ctx context.Context, name string) (*reaction.Claim, error) {
	if known := r.claims[name]; known != nil {
		return known, nil
	}
	c, err := r.fetchClaim(ctx, r.lane(name), r.later)
	if err != nil {
		return nil, err
	}
	r.claims[name] = &c
	return &c, nil
}

// fetchClaim reads the claim of a lane that a search has found, or else the last claim in the index.
func (r *Recorded) fetchClaim(ctx context.Context, l reaction.Lane, found map[reaction.Lane]waltz.ID) (reaction.Claim, error) {
	if id, is := found[l]; is {
		return backlog.FetchClaim(ctx, r.Log, l, id)
	}
	return backlog.CompleteClaim(ctx, r.Log, r.Index, l)
}

// schedule returns the last schedule of a reaction that the index has, or nil.
func (r *Recorded) schedule(ctx context.Context, d *Declared) (*reaction.Schedule, error) {
	if d.Calendar == nil || r.partition != 0 || r.mark() == waltz.None {
		return nil, nil
	}
	schedule, instant, err := r.Index.LastSchedule(ctx, r.lane(d.Name))
	if err != nil {
		return nil, err
	}
	return backlog.LoadSchedule(ctx, backlog.Records(r.Log, r.Index), r.lane(d.Name), d.Calendar, schedule, instant)
}
