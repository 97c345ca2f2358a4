package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// copyGrace is added to the period of a following backup, for a restart or a failover.
	copyGrace = 8 * time.Second
	// nightly is the time that a backup gets if it does not follow the log, or does not say so.
	nightly = 26 * time.Hour
	// nearingFor is how long a backup is believed that says that it is catching up.
	nearingFor = 25 * time.Second
)

// logCopy judges an archive or a backup against its log. Its findings have no About.
type logCopy struct {
	backup.Outline
	client  *waltz.Client // may be nil
	address string
	run     string    // the command that copies the log once
	now     time.Time // by the servers' clock, before the outline was read
}

// keysFlag returns the flag that keeps the keys of personal data out of this copy, after a space, or "".
func (c *logCopy) keysFlag() string {
	if c.Heartbeat != nil && c.Heartbeat.KeysElsewhere {
		return " --keys-db none"
	}
	return ""
}

// command returns the command that copies the log, with further flags. Each begins with a space.
func (c *logCopy) command(flags string) string { return c.run + flags + c.keysFlag() }

func (c *logCopy) missing() Finding {
	text := "There is no backup. Check the address, and mount its folder. Start a backup there only if it never had one."
	return Finding{Level: Bad, Text: text, Command: verifyCommand(c.address), Runbook: runbook.BackupBehind}
}

func (c *logCopy) damaged(what string) Finding {
	text := fmt.Sprintf("It is damaged: %s. A running backup with packs repairs what the log still has. Otherwise put back a copy of the object.", what)
	return Finding{Level: Bad, Text: text, Command: c.command(" --packs --repair"), Runbook: runbook.ArchiveDamaged}
}

// damage returns one finding for all known damage, if there is any.
func (c *logCopy) damage(all []archive.Damage) []Finding {
	if len(all) == 0 {
		return nil
	}
	d := all[0]
	what := fmt.Sprintf("in %s, %s %s", cmp.Or(d.Store, safeurl.Show(c.address)), d.Object, d.Reason)
	if slices.ContainsFunc(all, func(other archive.Damage) bool { return other.Object != d.Object }) {
		what += ", and there is more"
	}
	f := c.damaged(what)
	if c.address == "" { // nothing writes to an earlier archive
		f.Command = verifyCommand(d.Store)
	}
	return []Finding{f}
}

// judge says whether the copy has the log's history, and keeps up with it.
func (c *logCopy) judge(ctx context.Context) (all []Finding) {
	add := func(level Level, command, format string, args ...any) []Finding {
		return append(all, Finding{Level: level, Text: fmt.Sprintf(format, args...), Command: command, Runbook: runbook.BackupBehind})
	}
	beat := cmp.Or(c.Heartbeat, &backup.Heartbeat{})
	for _, f := range beat.Failures {
		all = append(all, retrying("", f))
	}
	switch {
	case beat.Keys:
	case !beat.KeysElsewhere && contract.MentionsKeys(c.Declarations):
		all = add(Bad, verifyCommand(c.address), "It does not copy the keys of personal data, so a restore from it would lose such data. %s.", backup.KeysRemedy)
	case c.HasKeys:
		all = add(Warn, "", "Its keys of personal data are no longer followed, so it misses erasures. Delete its folder keys/ if you don't need them.")
	}
	if len(beat.KeyGaps) > 0 {
		all = add(Bad, verifyCommand(c.address), "It lacks the keys of at least %s, so a restore would lose their personal data. %s.", beat.KeyGaps, backup.KeysRemedy)
	}

	age, err := c.compare(ctx)
	if err == nil && slices.Max(c.First()) > 0 {
		all = append(all, Finding{Level: Note, Text: "It begins after the log's first transactions, which the log no longer has."})
	}
	lacks := fmt.Sprintf("Its last recovery point lacks a transaction of %s ago", roughly(age))
	if c.Complete() == 0 {
		lacks = "Its first copy is not finished"
	}
	switch _, refused := errors.AsType[copyMisfit](err); {
	case errors.Is(err, errForked):
		text := fmt.Sprintf("It %v. A second writer, such as a copy of the log, has written there, or the log was set back. "+
			"Keep both: each may have acknowledged transactions that the other lacks. To continue with this log, give it a new, empty destination, with the same flags.", err)
		all = append(all, Finding{Level: Bad, Text: text, Command: verifyCommand(c.address), Runbook: runbook.SecondWriter})
		setAfterSetback(all)
		return all
	case refused:
		all = add(Bad, verifyCommand(c.address), "It %v. Keep it, and check the address. The runbook says how to continue.", err)
		setAfterSetback(all)
		return all
	case err != nil:
		return add(Unknown, verifyCommand(c.address), "It can't be compared with the log: %v.", err)
	case age <= cmp.Or(beat.Period, nearingFor)+copyGrace:
		return all
	case beat.Nearing && c.now.Sub(beat.At).Abs() <= max(nearingFor, beat.Period):
		return add(Note, "", "%s, and it is catching up.", lacks)
	case beat.Period > 0:
		all = add(Warn, c.command(" --follow"), "%s. If the backup runs, its log output says why: it may write to another address, or this one is full, "+
			"not writable or slow. Otherwise start it again, as its usual user:", lacks)
		all[len(all)-1].afterSetback = true // a backup ends when it sees a loss
		return all
	case age > nightly || c.Complete() == 0 && c.Heartbeat != nil:
		return add(Warn, c.command(""), "%s.", lacks)
	case c.Heartbeat == nil:
		return add(Note, "", "%s. A backup of an earlier release does not tell how often it runs, so it gets %s.", lacks, roughly(nightly))
	}
	return add(Note, "", "%s. It last ran without --follow, so it gets %s.", lacks, roughly(nightly))
}

// copyMisfit says why a copy can't become a whole copy of the log. It continues the word "It".
type copyMisfit string

const errForked = copyMisfit("has another history than the log")

func (e copyMisfit) Error() string { return string(e) }

// compare returns the age of the oldest transaction that the last recovery point lacks, or 0. It asks
// a few partitions, and first those that have moved: if the point stands still, it does so in all.
func (c *logCopy) compare(ctx context.Context) (time.Duration, error) {
	switch {
	case c.client == nil:
		return 0, errors.New("there is no connection (--log)")
	case c.ClusterKey != c.client.LogID() || c.Partitions != c.client.Partitions():
		return 0, copyMisfit(fmt.Sprintf("is of another log, %q with the cluster key %s", c.Name, c.ClusterKey))
	}
	covered := c.Last()
	if c.Point != nil {
		covered = c.Point.Mark
	}
	var moved, still []waltz.Partition
	for p, mark := range Marks(ctx, c.client) {
		if mark != nil && *mark == covered[p] {
			still = append(still, waltz.Partition(p))
		} else {
			moved = append(moved, waltz.Partition(p))
		}
	}
	var oldest time.Duration
	for _, p := range slices.Concat(moved, still)[:min(c.Partitions, partitionsTried)] {
		age, err := c.comparePartition(ctx, p, covered[p])
		if err != nil {
			return 0, err
		}
		oldest = max(oldest, age)
	}
	return oldest, nil
}

func (c *logCopy) comparePartition(ctx context.Context, p waltz.Partition, covered waltz.ID) (time.Duration, error) {
	end := c.Ends[p]
	otherHistory := fmt.Errorf("%w, at transaction %d of partition %d", errForked, end.Last, p)
	b, err := c.client.Bounds(ctx, p)
	switch {
	case err != nil:
		return 0, err
	case end.Last > b.HighWaterMark:
		return 0, otherHistory
	case c.First()[p] > b.First:
		return 0, copyMisfit(fmt.Sprintf("lacks the transactions below %d of partition %d", c.First()[p], p))
	case end.Last >= b.LocalStart && end.Stamp != 0:
		last, err := c.client.Fetch(ctx, p, []waltz.ID{end.Last})
		if err == nil && (last[0].Stamp != end.Stamp || !last[0].Time.Equal(end.Time.Time())) {
			return 0, otherHistory
		}
	}
	if covered >= b.HighWaterMark {
		return 0, nil
	}
	next, err := c.client.Fetch(ctx, p, []waltz.ID{covered + 1})
	if errors.Is(err, waltz.ErrTrimmed) { // so only the backup's clock can tell
		return c.now.Sub(c.Complete().Time()), nil
	}
	if err != nil {
		return 0, err
	}
	if age := c.now.Sub(next[0].Time); age > -backup.ClockSlack {
		return age, nil
	}
	return c.now.Sub(c.Complete().Time()), nil // the log has times from the future
}
