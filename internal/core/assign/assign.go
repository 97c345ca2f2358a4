// Package assign decides which server owns which partition. It is pure: the controller gives
// it the running servers, and writes the result into the metadata.
//
// The rules, the most important first:
//
//   - Every partition has an owner that is running and not being stopped, if there is one.
//   - A partition is where an operator wants it, if that server is there.
//   - No server has two partitions more than another, except for the ones that operators
//     want there.
//   - As few partitions move as possible.
//   - A server that can't reach the metadata keeps the partitions that it has open, and gets no
//     others. It would not hear of them, and could not open them.
//
// The result depends only on the arguments. So two servers that both act as the controller
// for a moment write the same.
package assign

import (
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/txn"
	"github.com/waltz-log/waltz/metadata"
)

// Next returns the assignment for the living servers. It also returns whether it differs
// from now. If no server can take partitions, nothing moves.
//
// If a server has another address than before, it is another process with the same name. Then
// the generations of its partitions rise, so that the old process can't open them any more.
func Next(now metadata.Assignment, partitions int, servers []Server) (metadata.Assignment, bool) {
	next := metadata.Assignment{Servers: map[string]string{}, Partitions: slices.Clone(now.Partitions)}
	if len(next.Partitions) < partitions {
		next.Partitions = append(next.Partitions, make([]metadata.Owner, partitions-len(next.Partitions))...)
	}
	p := newPlan(next.Partitions, servers)
	if len(p.names) > 0 {
		p.keepAndPrefer()
		p.placeRest()
		p.even()
	}
	address := maps.Clone(now.Servers)
	if address == nil {
		address = map[string]string{}
	}
	for _, s := range servers {
		address[s.Name] = s.Address
	}
	changed := len(now.Partitions) != len(next.Partitions)
	for i := range next.Partitions {
		o := &next.Partitions[i]
		if to := p.owner[i]; to != o.Server {
			o.From, o.Server = o.Server, to
			o.Generation++
			changed = true
		} else if was := now.Servers[to]; was != "" && was != address[to] {
			o.From = ""
			o.Generation++
			changed = true
		}
		for _, name := range []string{o.Server, o.From} {
			if address[name] != "" {
				next.Servers[name] = address[name]
			}
		}
	}
	return next, changed || !maps.Equal(now.Servers, next.Servers)
}

// plan is the work of one call of Next.
type plan struct {
	partitions []metadata.Owner
	names      []string                   // of the servers that can take partitions, sorted
	load       map[string]int             // number of partitions of each server that can take or keep them
	away       map[string][]txn.Partition // what the servers that are away have open
	owner      []string                   // by partition; what it was while nothing has changed
	fixed      []bool                     // the partition is where an operator wants it
}

func newPlan(partitions []metadata.Owner, servers []Server) *plan {
	p := &plan{partitions: partitions, load: map[string]int{}, away: map[string][]txn.Partition{}, owner: make([]string, len(partitions)), fixed: make([]bool, len(partitions))}
	for i, o := range partitions {
		p.owner[i] = o.Server
	}
	for _, s := range servers {
		if !s.Leaving {
			p.load[s.Name] = 0
			if s.Away {
				p.away[s.Name] = s.Open
			} else {
				p.names = append(p.names, s.Name)
			}
		}
	}
	slices.Sort(p.names)
	return p
}

// able reports whether a server can own a partition that it owns already.
func (p *plan) able(server string, i int) bool {
	_, ok := p.load[server]
	open, away := p.away[server]
	return ok && (!away || slices.Contains(open, txn.Partition(i)))
}

// keepAndPrefer moves partitions to where operators want them, and counts those that can stay
// where they are.
func (p *plan) keepAndPrefer() {
	for i, o := range p.partitions {
		if slices.Contains(p.names, o.Prefer) || o.Prefer == o.Server && p.able(o.Prefer, i) {
			p.owner[i], p.fixed[i] = o.Prefer, true
		}
		if p.able(p.owner[i], i) {
			p.load[p.owner[i]]++
		}
	}
}

// placeRest gives the partitions without an owner to the servers with the fewest.
func (p *plan) placeRest() {
	for i, server := range p.owner {
		if !p.able(server, i) {
			p.owner[i] = p.least()
			p.load[p.owner[i]]++
		}
	}
}

// even moves partitions from the servers with the most to those with the fewest, one by one,
// until no move makes them more even.
func (p *plan) even() {
	movable := map[string][]int{}
	for i, server := range p.owner {
		if !p.fixed[i] {
			movable[server] = append(movable[server], i)
		}
	}
	for {
		to, from := p.least(), ""
		for _, name := range slices.Sorted(maps.Keys(p.load)) {
			if len(movable[name]) > 0 && p.load[name] > p.load[to]+1 && (from == "" || p.load[name] > p.load[from]) {
				from = name
			}
		}
		if from == "" {
			return
		}
		last := len(movable[from]) - 1
		i := movable[from][last]
		movable[from] = movable[from][:last]
		p.owner[i] = to
		p.load[from]--
		p.load[to]++
	}
}

func (p *plan) least() string {
	return slices.MinFunc(p.names, func(a, b string) int { return p.load[a] - p.load[b] })
}
