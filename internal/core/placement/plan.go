package placement

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Storage is a storage that can hold replicas.
type Storage struct {
	Name     string
	Group    string // storages of one group may fail together
	Draining bool   // its replicas should leave, and no new ones may come
}

// Move is a change of one partition's replicas.
type Move struct {
	Partition int
	From, To  []string // names of storages; those that stay keep their order
}

// Add returns the storages that get a replica.
func (m Move) Add() []string { return minus(m.To, m.From) }

// Remove returns the storages that lose a replica.
func (m Move) Remove() []string { return minus(m.From, m.To) }

// Plan returns the moves that are needed so that the targets follow the rules of
// this package. There is one target for each partition: the storages that should
// have its replicas. A target may name storages that no longer exist. Moves are in
// the order of their partitions. Plan fails if no storage takes replicas, or if
// replicas is below 1.
func Plan(storages []Storage, replicas int, targets [][]string) ([]Move, error) {
	b, err := newBoard(storages, replicas, targets)
	if err != nil {
		return nil, err
	}
	b.fill()
	b.balance()
	var moves []Move
	for p, from := range targets {
		m := Move{Partition: p, From: slices.Clone(from), To: b.target(p, from)}
		if len(m.Add()) > 0 || len(m.Remove()) > 0 {
			moves = append(moves, m)
		}
	}
	return moves, nil
}

// Place returns the targets for the partitions of a new cluster.
func Place(storages []Storage, replicas, partitions int) ([][]string, error) {
	targets := make([][]string, partitions)
	moves, err := Plan(storages, replicas, targets)
	for _, m := range moves {
		targets[m.Partition] = m.To
	}
	return targets, err
}

// board is the state of a plan while it is computed. Storages have numbers, in the
// order of their names.
type board struct {
	names    []string
	group    []int  // group of each storage
	takes    []bool // whether each storage may have replicas
	loads    []int  // number of replicas of each storage
	fresh    []int  // number of those replicas that must still be copied
	replicas int
	groupMax int     // most replicas of one partition in one group
	sets     [][]int // storages of each partition, sorted
	first    [][]int // storages that each partition has now and may keep
	on       [][]int // partitions of each storage, sorted
	groups   [][]int // storages of each group that take replicas
}

func newBoard(storages []Storage, replicas int, targets [][]string) (*board, error) {
	sorted := slices.SortedFunc(slices.Values(storages), func(a, b Storage) int { return strings.Compare(a.Name, b.Name) })
	b := &board{}
	numbers, groups := map[string]int{}, map[string]int{}
	for i, s := range sorted {
		if _, ok := numbers[s.Name]; ok {
			return nil, fmt.Errorf("storage %s is listed twice", s.Name)
		}
		numbers[s.Name] = i
		g, ok := groups[s.Group]
		if !ok {
			g, groups[s.Group] = len(groups), len(groups)
			b.groups = append(b.groups, nil)
		}
		b.names, b.group, b.takes = append(b.names, s.Name), append(b.group, g), append(b.takes, !s.Draining)
		if !s.Draining {
			b.groups[g] = append(b.groups[g], i)
		}
	}
	b.loads, b.fresh, b.on = make([]int, len(sorted)), make([]int, len(sorted)), make([][]int, len(sorted))
	if err := b.limit(replicas); err != nil {
		return nil, err
	}
	b.keep(targets, numbers)
	return b, nil
}

// limit computes how many replicas a partition can have, and how many of them must
// share a group.
func (b *board) limit(replicas int) error {
	able := 0
	for _, g := range b.groups {
		able += len(g)
	}
	switch {
	case replicas < 1:
		return fmt.Errorf("%d replicas of each partition, want at least 1", replicas)
	case able == 0:
		return errors.New("no storage takes replicas: add a storage, or stop draining one")
	}
	b.replicas = min(replicas, able)
	for room := 0; room < b.replicas; {
		b.groupMax++
		room = 0
		for _, g := range b.groups {
			room += min(len(g), b.groupMax)
		}
	}
	return nil
}

// keep takes over the replicas that may stay where they are. If a partition has too
// many, those on the fullest storages go.
func (b *board) keep(targets [][]string, numbers map[string]int) {
	b.sets, b.first = make([][]int, len(targets)), make([][]int, len(targets))
	for p, target := range targets {
		for _, name := range target {
			if s, ok := numbers[name]; ok && b.takes[s] && !slices.Contains(b.sets[p], s) {
				b.put(p, s)
			}
		}
	}
	for p := range b.sets {
		for drop := b.superfluous(p); drop >= 0; drop = b.superfluous(p) {
			b.remove(p, drop)
		}
		b.first[p] = slices.Clone(b.sets[p])
	}
	clear(b.fresh)
}

// superfluous returns the storage that should lose its replica of partition p, or -1
// if the partition does not have too many. It is the fullest storage. If a group has too
// many replicas, it is the fullest storage of that group.
func (b *board) superfluous(p int) int {
	worst := -1
	crowded := slices.ContainsFunc(b.sets[p], func(s int) bool { return b.inGroup(p, b.group[s]) > b.groupMax })
	if !crowded && len(b.sets[p]) <= b.replicas {
		return -1
	}
	for _, s := range b.sets[p] {
		if crowded && b.inGroup(p, b.group[s]) <= b.groupMax {
			continue
		}
		if worst < 0 || b.loads[s] >= b.loads[worst] {
			worst = s
		}
	}
	return worst
}

func (b *board) inGroup(p, group int) (n int) {
	for _, s := range b.sets[p] {
		if b.group[s] == group {
			n++
		}
	}
	return n
}

func (b *board) put(p, s int) {
	b.sets[p], b.on[s] = insert(b.sets[p], s), insert(b.on[s], p)
	b.loads[s]++
	if !slices.Contains(b.first[p], s) {
		b.fresh[s]++
	}
}

func (b *board) remove(p, s int) {
	b.sets[p], b.on[s] = without(b.sets[p], s), without(b.on[s], p)
	b.loads[s]--
	if !slices.Contains(b.first[p], s) {
		b.fresh[s]--
	}
}

// fill adds the missing replicas of every partition, each on the storage that has
// the fewest.
func (b *board) fill() {
	for p := range b.sets {
		for len(b.sets[p]) < b.replicas {
			best := -1
			for s := range b.names {
				if b.fits(p, s, -1) && (best < 0 || b.loads[s] < b.loads[best]) {
					best = s
				}
			}
			b.put(p, best) // best is set, since limit made sure that there is room
		}
	}
}

// fits reports whether partition p may get a replica on storage s. If instead is not
// -1, the new replica replaces the one on that storage.
func (b *board) fits(p, s, instead int) bool {
	if _, has := slices.BinarySearch(b.sets[p], s); has || !b.takes[s] {
		return false
	}
	if instead >= 0 && b.group[instead] == b.group[s] {
		return true
	}
	return b.inGroup(p, b.group[s]) < b.groupMax
}

// target returns the storages of partition p by name: first those of from that stay,
// in their order, then the new ones.
func (b *board) target(p int, from []string) []string {
	var to, added []string
	for _, s := range b.sets[p] {
		if name := b.names[s]; !slices.Contains(from, name) {
			added = append(added, name)
		}
	}
	for _, name := range from {
		if s, ok := slices.BinarySearch(b.names, name); ok && slices.Contains(b.sets[p], s) && !slices.Contains(to, name) {
			to = append(to, name)
		}
	}
	return append(to, added...)
}

func insert(list []int, v int) []int {
	i, _ := slices.BinarySearch(list, v)
	return slices.Insert(list, i, v)
}

func without(list []int, v int) []int {
	i, _ := slices.BinarySearch(list, v)
	return slices.Delete(list, i, i+1)
}

func minus(a, b []string) (rest []string) {
	for _, s := range a {
		if !slices.Contains(b, s) {
			rest = append(rest, s)
		}
	}
	return rest
}
