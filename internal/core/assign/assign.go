package assign

import (
	"cmp"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

// Next returns the assignment for the living servers. It also returns whether it differs
// from now. If no server can take partitions, nothing moves.
//
// If a server has another address than before, it is another process with the same name. Then
// the generations of its partitions rise, so that the old process can't open them any more.
//
// If a partition is taken from a server that can't serve it, its From is empty. So the next owner
// does not wait for a hand-over.
func Next(now metadata.Assignment, partitions int, servers []Server) (metadata.Assignment, bool) {
	next := metadata.Assignment{Servers: map[string]string{}, Partitions: slices.Clone(now.Partitions)}
	if len(next.Partitions) < partitions {
		next.Partitions = append(next.Partitions, make([]metadata.Owner, partitions-len(next.Partitions))...)
	}
	p := newPlan(next.Partitions, servers)
	if len(p.names) > 0 {
		p.keepAndPlace()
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
			if p.seized(o.From, i) {
				o.From = ""
			}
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
	servers    map[string]*Server // all that live
	names      []string           // of the servers that can take partitions, sorted
	load       map[string]int     // number of partitions of each server that can take or keep them
	owner      []string           // by partition; what it was while nothing has changed
	fixed      []bool             // the partition is where an operator wants it
}

func newPlan(partitions []metadata.Owner, servers []Server) *plan {
	p := &plan{partitions: partitions, servers: map[string]*Server{}, load: map[string]int{}, owner: make([]string, len(partitions)), fixed: make([]bool, len(partitions))}
	for i, o := range partitions {
		p.owner[i] = o.Server
	}
	for i, s := range servers {
		p.servers[s.Name] = &servers[i]
		if !s.Leaving {
			p.load[s.Name] = 0
			if !s.Away {
				p.names = append(p.names, s.Name)
			}
		}
	}
	slices.Sort(p.names)
	return p
}

func (p *plan) state(server string, i int) State { return p.servers[server].State(txn.Partition(i)) }

func (p *plan) seized(server string, i int) bool {
	return p.servers[server] != nil && p.state(server, i) >= Unreachable
}

// keeps reports whether a server may keep a partition that it owns.
func (p *plan) keeps(server string, i int) bool {
	if _, ok := p.load[server]; !ok {
		return false
	}
	if s := p.servers[server]; s.Away {
		return slices.Contains(s.Open, txn.Partition(i))
	}
	is := p.state(server, i)
	return is < Unreachable || !slices.ContainsFunc(p.names, func(other string) bool {
		return p.state(other, i) < is && p.servers[other].storageState(txn.Partition(i)) <= Probation
	})
}

// welcomes reports whether a partition may move to a server although its owner could keep it.
func (p *plan) welcomes(server string, i int) bool {
	to, from, part := p.servers[server], p.servers[p.owner[i]], txn.Partition(i)
	return to.State(part) <= Probation && to.Peers <= from.Peers && to.storageState(part) <= from.storageState(part)
}

// keepAndPlace leaves partitions where they can stay, and gives the others to the best servers with
// the fewest. It moves partitions to where operators want them.
func (p *plan) keepAndPlace() {
	var rest []int
	for i, o := range p.partitions {
		switch choice := p.choice(i); {
		case choice != "":
			p.settle(i, choice)
		case p.keeps(o.Server, i):
			p.settle(i, o.Server)
		default:
			rest = append(rest, i)
		}
	}
	for _, i := range rest {
		p.settle(i, p.best(i))
	}
}

// choice returns the first of the operator's choices that is Able, or that has the partition and may keep it.
// So a moment of doubt moves nothing to a later choice. It returns "" if there is none.
func (p *plan) choice(i int) string {
	for _, name := range p.partitions[i].Choices() {
		able := slices.Contains(p.names, name) && p.state(name, i) == Able
		stays := name == p.owner[i] && p.keeps(name, i)
		if able || stays {
			return name
		}
	}
	return ""
}

// settle gives a partition to a server, or to the one that an operator wants instead.
func (p *plan) settle(i int, server string) {
	p.owner[i] = server
	for _, name := range p.partitions[i].Choices() {
		welcome := slices.Contains(p.names, name) && p.welcomes(name, i)
		if welcome || name == server {
			p.owner[i] = name
			p.fixed[i] = true
			break
		}
	}
	p.load[p.owner[i]]++
}

// best returns the server for a partition that has none.
func (p *plan) best(i int) string {
	return slices.MinFunc(p.names, func(a, b string) int {
		return cmp.Or(
			cmp.Compare(p.state(a, i), p.state(b, i)),
			cmp.Compare(p.servers[a].storageState(txn.Partition(i)), p.servers[b].storageState(txn.Partition(i))),
			p.load[a]-p.load[b])
	})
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
	for p.moveOne(movable) {
	}
}

func (p *plan) moveOne(movable map[string][]int) bool {
	fewest := slices.SortedStableFunc(slices.Values(p.names), func(a, b string) int { return p.load[a] - p.load[b] })
	most := slices.SortedFunc(maps.Keys(p.load), func(a, b string) int { return cmp.Or(p.load[b]-p.load[a], cmp.Compare(a, b)) })
	for _, to := range fewest {
		for _, from := range most {
			if p.load[from] <= p.load[to]+1 {
				break
			}
			for k, i := range slices.Backward(movable[from]) {
				if p.welcomes(to, i) {
					movable[from], movable[to] = slices.Delete(movable[from], k, k+1), append(movable[to], i)
					p.owner[i] = to
					p.load[from]--
					p.load[to]++
					return true
				}
			}
		}
	}
	return false
}
