package admin

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/quorum"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/metadata"
)

// Recover has the options of a forced recovery.
type Recover struct {
	Accept bool     // do it; otherwise, only report what would be done
	Keep   string   // storage of the replica to keep; default: the one with the fullest log
	Lost   []string // members that don't answer, and that the operator knows to be lost
}

// Report says what a forced recovery keeps, and what may be lost.
type Report struct {
	Partition txn.Partition    `json:"partition"`
	Done      bool             `json:"done"`
	Recovery  session.Recovery `json:"recovery"`
	Replicas  []Replica        `json:"replicas"` // as they were before the recovery
	Losses    []string         `json:"losses"`   // what may be lost, in words
}

// ForceRecover implements [Operator].
//
// It is safe while servers run. It claims a session number, and lets the replica to keep
// promise it. So an attempt to open a session fails at its next compare-and-set, and no
// message of an older session can change the replica any more. Only then does the
// partition's state name this replica as the only member.
//
// It never uses old answers. It reads the partition's state first and then asks the
// storages. If the state has changed when it is written, or the replica when it promises,
// everything begins again. If the call fails in between, nothing is lost, and it can be
// repeated.
//
// But the operator must be right. If the members that are given up are not lost, only
// unreachable, then this call loses the transactions that they have acknowledged.
func (c *Cluster) ForceRecover(ctx context.Context, p txn.Partition, r Recover) (report Report, err error) {
	err = compareAndSet(fmt.Sprint("the state of partition ", p), func() (err error) {
		report, err = c.forceRecover(ctx, p, r)
		return err
	})
	return report, err
}

// forceRecover makes one attempt. It returns [metadata.ErrVersion] if somebody else has
// changed the partition's state or the replica in the meantime.
func (c *Cluster) forceRecover(ctx context.Context, p txn.Partition, r Recover) (Report, error) {
	m, version, err := metadata.LoadPartition(ctx, c.Metadata, p)
	if err != nil && ctx.Err() != nil {
		return Report{}, fmt.Errorf("a forced recovery needs a majority of ZooKeeper (see %s): %w", runbook.Metadata.URL(), err)
	}
	if err != nil {
		return Report{}, partitionError(p, err)
	}
	servers, err := c.askServers(ctx)
	if err != nil {
		return Report{}, err
	}
	leader := servers.leaders[p]
	if leader != nil && leader.Open && leader.Problem == "" {
		return Report{}, refusef("partition %d is open in session %d, so a majority of its replicas answered in the last few seconds: if they have failed since, try again in a moment", p, leader.Session)
	}
	storages, err := metadata.ListStorages(ctx, c.Metadata)
	if err != nil {
		return Report{}, err
	}
	setting, _, err := metadata.LoadRetention(ctx, c.Metadata)
	if err != nil {
		return Report{}, err
	}
	report, kept, err := c.planRecovery(p, m, leader, c.ask(ctx, storages, []txn.Partition{p}), r)
	if err != nil {
		return report, err
	}
	if err := retention.CheckEnd(setting, p, m, kept.Promise); err != nil {
		return Report{Partition: p, Replicas: report.Replicas}, retentionError(err)
	}
	report.Losses = append(report.Losses, archiveAhead(setting, kept.Promise.Last)...)
	if !r.Accept {
		return report, refusef("nothing was changed: read what would be lost, and accept it")
	}
	if report.Recovery, err = c.keepOnly(ctx, p, m, version, kept); err != nil {
		return Report{}, partitionError(p, err)
	}
	report.Done = true
	c.logger().Warn("partition recovered by force", "partition", p, "kept", report.Recovery.Kept, "last", int64(report.Recovery.Last),
		"gone", report.Recovery.Gone, "session", int64(report.Recovery.Session))
	return report, nil
}

// keepOnly makes a replica the only member of a partition.
func (c *Cluster) keepOnly(ctx context.Context, p txn.Partition, m metadata.PartitionState, version metadata.Version, kept session.Held) (session.Recovery, error) {
	none := session.Recovery{}
	client, ok := c.Storages.Find(kept.Storage)
	if !ok {
		return none, fmt.Errorf("storage %s has just been removed: try again", kept.Storage)
	}
	m, open := m.ClaimRecovery(p, kept.Promise, txn.SessionID(rand.Int64N(session.DrawMax)))
	version, err := metadata.SavePartition(ctx, c.Metadata, p, m, version)
	if err != nil {
		return none, err
	}
	promise, err := client.Open(ctx, open)
	if why, _ := session.Refused(err); why == session.Overtaken || why == session.Fenced || err == nil && !promise.SameLog(kept.Promise) {
		return none, metadata.ErrVersion // a server has used the replica since it was asked
	}
	if err != nil {
		return none, fmt.Errorf("storage %s does not promise session %d, so nothing was given up: try again: %w", kept.Storage, open.Session, err)
	}
	if err := retention.EndAt(ctx, c.Metadata, p, promise.Last); err != nil {
		return none, err
	}
	m = m.Recover(session.Held{Storage: kept.Storage, Promise: promise}, txn.TimestampOf(time.Now()))
	_, err = metadata.SavePartition(ctx, c.Metadata, p, m, version)
	return m.Recoveries[len(m.Recoveries)-1], err
}

// candidate is a replica that can be kept, with the answer of its storage.
type candidate struct {
	*Replica
	held session.Promise
}

// planRecovery chooses the replica to keep, and reports what may be lost.
func (c *Cluster) planRecovery(p txn.Partition, m metadata.PartitionState, leader *Leader, found map[string]answer, r Recover) (Report, session.Held, error) {
	none := session.Held{}
	report := Report{Partition: p, Replicas: []Replica{}}
	if len(m.Members) == 0 {
		return report, none, refusef("partition %d has never been open: there is nothing to recover; move it to storages that answer", p)
	}
	for _, name := range m.Replicas() {
		report.Replicas = append(report.Replicas, inspect(m, name, p, found[name]))
	}
	if err := mayRecover(p, m, report.Replicas, found, r.Lost); err != nil {
		return report, none, err
	}
	able := candidates(p, report.Replicas, found)
	kept, err := choose(p, able, r.Keep)
	if err != nil {
		return report, none, err
	}
	held := session.Held{Storage: kept.Storage, Promise: kept.held}
	after := m.Recover(held, txn.TimestampOf(time.Now()))
	report.Recovery = after.Recoveries[len(after.Recoveries)-1]
	report.Losses = append(others(able, kept), losses(m, leader, kept, report.Recovery)...)
	return report, held, nil
}

// mayRecover returns an error if a majority of the members answers, or may come back.
func mayRecover(p txn.Partition, m metadata.PartitionState, replicas []Replica, found map[string]answer, lost []string) error {
	var counting, unclear []string
	for _, r := range replicas {
		if r.counts(m) {
			counting = append(counting, r.Storage)
		}
	}
	if quorum.Reached(len(counting), len(m.Members)) {
		return refusef("a majority of the members of partition %d answers (%s of %s): a server can open it without any loss",
			p, strings.Join(counting, ", "), strings.Join(m.MemberNames(), ", "))
	}
	for _, name := range lost {
		if _, ok := m.Member(name); !ok {
			return invalidf("storage %q is not a member of partition %d", name, p)
		}
		if slices.Contains(counting, name) {
			return refusef("storage %s answers: it is not lost", name)
		}
	}
	var commands []string
	for _, r := range replicas {
		if why := notLost(p, m, r, found[r.Storage], slices.Contains(lost, r.Storage)); why != "" {
			unclear = append(unclear, why)
		}
		if a := found[r.Storage]; r.Known && a.replicas[p].Service == storageclient.OutOfService {
			commands = append(commands, availabilityOn(a.address, p))
		}
	}
	if len(unclear) > 0 {
		return &RemedyError{refusef("partition %d may get its majority back: %s", p, strings.Join(unclear, "; ")), commands}
	}
	return nil
}

// notLost returns the reason why a replica must not be given up, or "" if it may. A
// member is lost if its machine answers that no storage runs there, or if the storage has
// no replica, or another one than the metadata remembers. A member that does not answer
// is not lost, unless the operator says so.
func notLost(p txn.Partition, m metadata.PartitionState, r Replica, a answer, namedLost bool) string {
	member, ok := m.Member(r.Storage)
	switch {
	case !ok || r.counts(m) || a.deserted:
		return ""
	case a.err != nil && !namedLost:
		return fmt.Sprintf("storage %s does not answer (%v), but it may come back: wait for it, or add --lost %[1]s if its disk is destroyed", r.Storage, a.err)
	case r.Known && r.Incarnation == member.Incarnation && r.Installed >= member.Installed && a.replicas[p].Service == storageclient.OutOfService:
		return fmt.Sprintf("the replica of storage %s is only out of service: %s", r.Storage, availabilityOn(a.address, p))
	}
	return ""
}

// candidates returns the replicas that have records and can serve.
func candidates(p txn.Partition, replicas []Replica, found map[string]answer) (all []candidate) {
	for i := range replicas {
		r, held := &replicas[i], found[replicas[i].Storage].replicas[p]
		if r.Known && held.Closed == nil && held.Service == storageclient.InService && r.Last > txn.None {
			all = append(all, candidate{r, held.Promise})
		}
	}
	return all
}

// choose returns the replica on the storage keep. If keep is empty, it returns the one
// with the fullest log.
func choose(p txn.Partition, able []candidate, keep string) (best candidate, err error) {
	for _, one := range able {
		if keep == one.Storage || keep == "" && (best.Replica == nil || one.held.Fuller(best.held)) {
			best = one
		}
	}
	switch {
	case best.Replica != nil:
		return best, nil
	case keep != "":
		return best, refusef("storage %s can't be kept: it serves no replica of partition %d that has transactions", keep, p)
	}
	return best, refusef("none of the storages that answer has transactions of partition %d: restore a disk from a backup, reset its replica, and try again", p)
}

// others describes the transactions that other replicas have and the kept one does not.
func others(able []candidate, kept candidate) (all []string) {
	for _, one := range able {
		agreed := session.Agreement(one.held.Map, one.Last, kept.held.Map, kept.Last)
		if one.Storage != kept.Storage && agreed < one.Last {
			all = append(all, fmt.Sprintf("storage %s has transactions %d to %d, and storage %s does not have them, or has others with these IDs: to keep the replica of %[1]s instead, use --keep %[1]s",
				one.Storage, agreed+1, one.Last, kept.Storage))
		}
	}
	return all
}

// losses describes what may be lost because the given-up members had it.
func losses(m metadata.PartitionState, leader *Leader, kept candidate, r session.Recovery) []string {
	all := []string{lostWith(r.Gone, kept.Last)}
	if reached := kept.held.Reached(); reached < m.Opened {
		certain := "it is not certain that its transactions are the committed ones"
		if trusted := m.Trusted(kept.held); trusted > txn.None {
			certain = fmt.Sprintf("only its transactions up to %d are certain to be the committed ones", trusted)
		}
		all = append(all, fmt.Sprintf("the log of storage %s ends in session %d, but session %d was open last: everything that was committed after the end of this log is lost, and %s",
			kept.Storage, reached, m.Opened, certain))
	}
	if kept.Problem != "" {
		all = append(all, fmt.Sprintf("the replica that is kept has a problem: %s", kept.Problem))
	}
	if leader != nil && leader.HighWaterMark > kept.Last {
		all = append(all, fmt.Sprintf("the partition's server has acknowledged transactions up to %d, so %d to %[1]d are certainly lost", leader.HighWaterMark, kept.Last+1))
	}
	return append(all, fmt.Sprintf("new transactions will get the IDs above %d again: rebuild every view that has applied a transaction above %[1]d", kept.Last))
}

// lostWith describes the transactions that are lost because some storages are. The log goes
// on after the transaction last.
func lostWith(storages []string, last txn.ID) string {
	above := ""
	if last > txn.None {
		above = fmt.Sprintf(" above %d", last)
	}
	return fmt.Sprintf("all transactions%s that only %s had are lost, even if they were acknowledged", above, strings.Join(storages, ", "))
}
