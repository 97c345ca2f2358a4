package torture

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/torture/history"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
)

// archive returns the folder of the archive, or "" if the run has no retention.
func (r *run) archive() string {
	if r.Retention == "" {
		return ""
	}
	return filepath.Join(r.Dir, "archive")
}

// killBackup kills the process that writes the archive.
func (r *run) killBackup(ctx context.Context, rng *rand.Rand) (bool, error) {
	away := between(rng, 0, 3*time.Second)
	p, done := r.claimProcess(rng, []*localcluster.Process{r.cluster.Backup})
	defer done()
	if p == nil {
		return false, errBusy
	}
	r.say("%s is killed for %s", p.Name, away)
	if err := r.reviveBackup(); err != nil {
		return false, err
	}
	hit, err := p.Kill(ctx)
	if err != nil {
		return false, err
	}
	return hit, errors.Join(retry.Sleep(ctx, away), p.Start())
}

// reviveBackup starts the backup again if it has given up at its start, as its systemd unit would.
// It does so if the archive or the log is away then. Once it has begun, it must never give up.
func (r *run) reviveBackup() error {
	p := r.cluster.Backup
	if _, running := p.Pid(); running {
		return nil
	}
	log, err := p.Output()
	if err != nil {
		return err
	}
	if bytes.Contains(log, []byte(backup.BeginsMessage)) {
		return fmt.Errorf("%s had ended by itself; see %s", p.Name, p.Log())
	}
	return p.Start()
}

// takeArchiveAway replaces the archive's folder with a file, so that every access fails.
func (r *run) takeArchiveAway(ctx context.Context, rng *rand.Rand) (bool, error) {
	long := between(rng, time.Second, 10*time.Second)
	p, done := r.claimProcess(rng, []*localcluster.Process{r.cluster.Backup})
	defer done()
	if p == nil {
		return false, errBusy
	}
	if err := os.MkdirAll(r.archive(), 0o700); err != nil {
		return false, err
	}
	other := r.archive() + ".away"
	if err := os.WriteFile(other, nil, 0o644); err != nil {
		return false, err
	}
	r.say("the archive is away for %s", long)
	if err := exchange(r.archive(), other); err != nil {
		return false, err
	}
	return true, errors.Join(retry.Sleep(ctx, long), exchange(r.archive(), other), r.reviveBackup())
}

// trimmedMax is how long a healthy cluster may take to get within its retention.
const trimmedMax = 2 * time.Minute

// retention is what waltz cluster retention prints.
type retention struct {
	Bytes      int64
	Partitions []struct {
		LocalStart int64 `json:"local_start"`
		Bytes      int64
	}
}

// excess says in which way the log is not within its retention, or returns "". A partition that
// was never trimmed proves nothing.
func (r retention) excess() string {
	for p, one := range r.Partitions {
		switch share := r.Bytes / int64(len(r.Partitions)); {
		case one.LocalStart == 0:
			return fmt.Sprintf("partition %d was never trimmed", p)
		case share > 0 && one.Bytes > 2*share:
			return fmt.Sprintf("partition %d keeps %d bytes, and its share is %d", p, one.Bytes, share)
		}
	}
	return ""
}

// checkTrimmed waits until the log is within its retention.
func (r *run) checkTrimmed(ctx context.Context, s *Summary) error {
	for end := time.Now().Add(trimmedMax); ; {
		out, err := r.command(ctx, "cluster", "retention", "--zk", r.cluster.ZooKeeper.Address, "--output", "json")
		if err = errors.Join(err, r.reviveBackup()); err != nil {
			return err
		}
		var state retention
		if err := json.Unmarshal([]byte(out), &state); err != nil {
			return err
		}
		excess := state.excess()
		if excess == "" {
			for _, one := range state.Partitions {
				s.Trimmed += one.LocalStart
			}
			return nil
		}
		if time.Now().After(end) {
			s.Broken = append(s.Broken, fmt.Sprintf("bounded disks: %s\n%s", excess, out))
			return nil
		}
		if err := retry.Sleep(ctx, statusEvery); err != nil {
			return err
		}
	}
}

// checkArchive makes a new log from the archive alone, and compares it with the history.
func (r *run) checkArchive(ctx context.Context, s *Summary, h *history.History) (err error) {
	if _, running := r.cluster.Backup.Pid(); !running {
		return fmt.Errorf("the backup had ended by itself; see %s", r.cluster.Backup.Log())
	}
	if err := r.cluster.Backup.Stop(); err != nil { // it copies the rest first
		return err
	}
	dir := filepath.Join(r.Dir, "restored")
	for _, args := range [][]string{
		{"backup", "verify", "--from", r.archive()},
		{"restore", "--from", r.archive(), "--until", "end", "--dir", filepath.Join(dir, "log")},
	} {
		if out, err := r.command(ctx, args...); err != nil {
			s.Broken = append(s.Broken, fmt.Sprintf("whole archive: %v\n%s", err, out))
			return nil
		}
	}
	restored, err := localcluster.New(localcluster.Options{Dir: dir, Waltz: r.Waltz, Partitions: r.Partitions, Layout: localcluster.Dev, Temporary: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, restored.Stop()) }()
	if err := restored.Start(ctx); err != nil {
		return err
	}
	return compareLogs(ctx, s, h, restored.Address, "of the restored log")
}
