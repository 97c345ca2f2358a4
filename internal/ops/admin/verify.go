package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/text/plural"
)

// Checksum is the checksum of a range of a replica's records.
type Checksum struct {
	Bytes int64
	Sum   string // XXH3-128 of the records' bytes
}

// Checksum implements [Operator].
func (c *Cluster) Checksum(ctx context.Context, p txn.Partition, storage string, first, last txn.ID) (Checksum, error) {
	if c.Storages == nil {
		return Checksum{}, errors.New("this command has no connection to storages")
	}
	client, ok := c.Storages.Find(storage)
	if !ok {
		return Checksum{}, invalidf("there is no storage %q", storage)
	}
	d, err := client.Checksum(ctx, p, first, last)
	return Checksum{Bytes: d.Bytes, Sum: string(d.Sum)}, err
}

// Verified is the result of [Verify].
type Verified struct {
	Partitions []VerifiedPartition `json:"partitions"`
	Findings   []Finding           `json:"findings"`
}

// VerifiedPartition says what was compared of a partition.
type VerifiedPartition struct {
	Partition    txn.Partition `json:"partition"`
	Transactions int64         `json:"transactions"`          // committed ones that were compared
	Bytes        int64         `json:"bytes"`                 // of their records, on one replica
	Storages     []string      `json:"storages"`              // with replicas that have all of them, with the same bytes
	Start        txn.ID        `json:"local_start,omitempty"` // the transactions below it are not on the storages
}

// Verify checks everything that must agree in a healthy cluster: its state ([Status.Findings]),
// and the replicas of each partition, byte by byte, from the local start up to the last committed
// transaction. Appends and trimming may go on. Verify changes nothing. flags are as in
// [Status.Findings]. progress is called after each step. The error says why Verify could not finish.
func Verify(ctx context.Context, o Operator, partitions []txn.Partition, flags string, progress func(p txn.Partition, next, last txn.ID)) (Verified, error) {
	s, err := o.Status(ctx, partitions)
	if err != nil {
		return Verified{}, err
	}
	v := Verified{Partitions: []VerifiedPartition{}, Findings: append([]Finding{}, s.Findings(flags)...)}
	for _, p := range s.States {
		if p.Old != "" {
			v.Findings = append(v.Findings, PartitionFinding(p.Partition, p.Old+":").run("waltz cluster update-metadata %s", flags+s.tlsFlags))
		}
		c := newComparison(o, s, p, p.committed())
		// A replica may be behind only because appends go on. Then it has them a moment later.
		for first, end := true, time.Now().Add(settleMax); len(c.behind()) > 0 && (first || pause(ctx, end)); first = false {
			now, err := o.Status(ctx, []txn.Partition{p.Partition})
			if err != nil {
				return v, err
			}
			c = newComparison(o, now, now.States[0], c.last)
			for _, r := range now.States[0].Replicas {
				if r.Problem != "" && slices.ContainsFunc(p.Replicas, func(was Replica) bool { return was.Storage == r.Storage && was.Problem == "" }) {
					c.findings = append(c.findings, replicaFinding(p.Partition, r)) // it is newer than the findings so far
				}
			}
		}
		for _, storage := range c.behind() {
			c.find(storage, "it lacks %s, so it was compared only in part; if it does not catch up, the log of the partition's server says why",
				plural.Count(int(c.last-c.ends[storage]), "committed transaction"))
		}
		if err := c.run(ctx, progress); err != nil {
			return v, err
		}
		v.Partitions = append(v.Partitions, c.result)
		v.Findings = append(v.Findings, c.findings...)
	}
	return v, nil
}

// committed returns the last transaction that is known to be committed.
func (p PartitionState) committed() txn.ID {
	last := txn.None
	for _, r := range p.Replicas {
		last = max(last, r.Committed)
	}
	if p.Leader != nil && p.Leader.Open {
		last = max(last, p.Leader.HighWaterMark)
	}
	return last
}

// comparison compares the replicas of one partition.
type comparison struct {
	o        Operator
	tlsFlags string
	address  map[string]string // of each storage
	ends     map[string]txn.ID // by storage, the last transaction to compare; replicas that differ are removed
	last     txn.ID            // last committed transaction
	result   VerifiedPartition
	findings []Finding
}

func newComparison(o Operator, s Status, p PartitionState, last txn.ID) *comparison {
	c := &comparison{o: o, tlsFlags: s.tlsFlags, address: map[string]string{}, ends: map[string]txn.ID{}, last: last, result: VerifiedPartition{Partition: p.Partition, Storages: []string{}, Start: p.Start}}
	for _, one := range s.Storages {
		c.address[one.Name] = one.Address
	}
	for _, r := range p.Replicas {
		if r.Problem != "" {
			continue // it is a finding already
		}
		// A replica that has not installed the session may have records that were never
		// committed.
		c.ends[r.Storage] = min(c.last, r.Committed)
		if r.Installed == p.Opened {
			c.ends[r.Storage] = min(c.last, r.Last)
		}
	}
	return c
}

// behind returns the storages whose replicas lack transactions, sorted.
func (c *comparison) behind() (storages []string) {
	for storage, end := range c.ends {
		if end < c.last {
			storages = append(storages, storage)
		}
	}
	slices.Sort(storages)
	return storages
}

// A step reads about 64 MiB of each replica. So steps are short, and progress is seen.
const (
	stepFirst = 1000
	stepMax   = 1 << 20
	stepBytes = 64 << 20
)

func (c *comparison) run(ctx context.Context, progress func(p txn.Partition, next, last txn.ID)) error {
	step := txn.ID(stepFirst)
	for next := c.result.Start; next <= c.last; next = max(next, c.result.Start) {
		storages, last := c.having(next, min(c.last, next+step-1))
		if len(storages) == 0 {
			break
		}
		sums, err := c.sums(ctx, storages, next, last)
		if err != nil {
			return err
		}
		switch groups := grouped(sums); len(groups) {
		case 0: // no storage could tell
		case 1:
			records, bytes := int64(last-next+1), sums[groups[0][0]].Bytes
			c.result.Transactions += records
			c.result.Bytes += bytes
			step = txn.ID(min(stepMax, max(1, records*stepBytes/max(1, bytes))))
			next = last + 1
			progress(c.result.Partition, next, c.last)
		default:
			if err := c.explain(ctx, groups, next, last); err != nil {
				return err
			}
		}
	}
	for storage, end := range c.ends {
		if end == c.last {
			c.result.Storages = append(c.result.Storages, storage)
		}
	}
	slices.Sort(c.result.Storages)
	return nil
}

// having returns the storages that have a transaction, and the last one, up to a limit, that all
// of them have.
func (c *comparison) having(first, limit txn.ID) (storages []string, last txn.ID) {
	last = limit
	for storage, end := range c.ends {
		if end >= first {
			storages, last = append(storages, storage), min(last, end)
		}
	}
	return storages, last
}

// sums asks storages for the checksum of the same range. One that can't give it is a finding, and
// is asked no more. If the range was trimmed meanwhile, there are no sums, and the start has risen.
func (c *comparison) sums(ctx context.Context, storages []string, first, last txn.ID) (map[string]Checksum, error) {
	sums, errs := make([]Checksum, len(storages)), make([]error, len(storages))
	var wg sync.WaitGroup
	for i, storage := range storages {
		wg.Go(func() { sums[i], errs[i] = c.o.Checksum(ctx, c.result.Partition, storage, first, last) })
	}
	wg.Wait()
	if ctx.Err() != nil {
		return nil, fmt.Errorf("partition %d was compared up to transaction %d of %d: %w", c.result.Partition, first-1, c.last, context.Cause(ctx))
	}
	if errors.Join(errs...) != nil {
		if now, err := c.o.Status(ctx, []txn.Partition{c.result.Partition}); err == nil && now.States[0].Start > first {
			c.result.Start = now.States[0].Start
			return nil, nil
		}
	}
	all := map[string]Checksum{}
	for i, storage := range storages {
		if errs[i] == nil {
			all[storage] = sums[i]
			continue
		}
		delete(c.ends, storage)
		c.find(storage, "%v; damaged records are repaired by themselves within a minute: check the disk, and verify again", errs[i])
	}
	return all, nil
}

func (c *comparison) find(storage, format string, args ...any) {
	c.findings = append(c.findings, replicaFinding(c.result.Partition, Replica{Storage: storage, Problem: fmt.Sprintf(format, args...)}))
}

// grouped returns the storages with the same checksum together, the largest group first.
func grouped(sums map[string]Checksum) (groups [][]string) {
	by := map[string][]string{}
	for storage, sum := range sums {
		by[sum.Sum] = append(by[sum.Sum], storage)
	}
	for _, group := range by {
		slices.Sort(group)
		groups = append(groups, group)
	}
	slices.SortFunc(groups, func(a, b []string) int {
		return cmp.Or(len(b)-len(a), strings.Compare(a[0], b[0]))
	})
	return groups
}

// explain finds the first transaction that differs, and which replicas are wrong. Those are
// compared no more. If no majority agrees, nobody can say which are right.
func (c *comparison) explain(ctx context.Context, groups [][]string, first, last txn.ID) error {
	all := slices.Concat(groups...)
	for first < last {
		middle := first + (last-first)/2
		all = slices.DeleteFunc(all, func(storage string) bool { _, answers := c.ends[storage]; return !answers })
		sums, err := c.sums(ctx, all, first, middle)
		if err != nil {
			return err
		}
		if first < c.result.Start {
			return nil // the rest is compared again
		}
		if now := grouped(sums); len(now) > 1 {
			groups, last = now, middle
		} else {
			first = middle + 1
		}
	}
	wrong, right := slices.Concat(groups[1:]...), groups[0]
	if len(right) <= len(wrong) {
		wrong, right = all, nil
	}
	for _, storage := range wrong {
		delete(c.ends, storage)
		if right == nil {
			c.find(storage, "transaction %d has other bytes than on the other storages, and no majority agrees: stop the appends, and keep all disks as they are", first)
			continue
		}
		problem := fmt.Sprintf("transaction %d has other bytes than on %s: keep a copy of its disk, and fill it again:", first, strings.Join(right, " and "))
		f := replicaFinding(c.result.Partition, Replica{Storage: storage, Problem: problem})
		c.findings = append(c.findings, f.run("waltz storage reset --storage %s --partition %d%s", c.address[storage], c.result.Partition, c.tlsFlags))
	}
	return nil
}
