package killtest

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/viewtuning"
	"github.com/waltz-log/waltz/waltz"
)

// The size of the log that a victim applies.
const (
	Partitions   = 3
	Transactions = 400 // in each partition
)

// Victim is an applier of the view hits that sends its own process a signal at a certain step.
type Victim struct {
	Address string
	Signal  syscall.Signal

	// The signal comes when a stage is reached for the At-th time; with 0, never. Only those times
	// count at which the batch has at least Statements statements.
	Stage          driver.Stage
	At, Statements int

	BatchMax int           // transactions in a batch; default 7
	Lease    time.Duration // if not 0, it works with leases of this length
	Letters  bool          // it applies the log of [Database.KilledWithLetters]
}

// victimVariable is an environment variable. It has a Victim as JSON.
const victimVariable = "WALTZ_TEST_VICTIM"

// Main is the main function of a victim's process, which is the test binary started again. In any
// other process, it returns at once.
func (d Database[Tx, S]) Main() {
	text := os.Getenv(victimVariable)
	if text == "" {
		return
	}
	var v Victim
	err := json.Unmarshal([]byte(text), &v)
	if err == nil {
		err = d.Apply(context.Background(), v)
	}
	if err != nil {
		panic(err)
	}
	os.Exit(0) //nolint:forbidigo // it is a main function
}

// Apply does a victim's work in this process: it applies the whole log.
func (d Database[Tx, S]) Apply(ctx context.Context, v Victim) error {
	o := applier.Options{
		Name: "hits", SeededTables: []string{"sums"}, BatchTransactionsMax: cmp.Or(v.BatchMax, 7),
		Hooks:    applier.Hooks{Stage: v.hook()},
		Internal: viewtuning.Options{RetryMin: time.Millisecond, RetryMax: 50 * time.Millisecond},
	}
	if v.Lease > 0 {
		o.Mode, o.LeaseDuration = applier.ModeLease, v.Lease
	}
	partitions, handler := Partitions, applier.On(HitKind, d.ApplyHit)
	if v.Letters {
		o.Policy, o.Internal.LettersEvery = applier.PolicyQuarantineKey, time.Millisecond
		partitions, handler = 1, d.admit()
	}
	view, err := d.OpenLog(ctx, HitLog(partitions, Transactions), v.Address, o, handler)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	ended := make(chan error, 1)
	go func() {
		ended <- view.Run(ctx)
		cancel()
	}()
	for p := range partitions {
		err = errors.Join(err, view.WaitFor(ctx, waltz.Partition(p), Transactions-1))
	}
	if err == nil && v.Letters {
		_, err = view.Retry(ctx, 0, 0, -1) // of none: what was asked for before is done when it returns
	}
	cancel()
	return errors.Join(err, <-ended, view.Close())
}

func (v Victim) hook() func(waltz.Partition, driver.Stage) {
	var reached atomic.Int64
	var statements [Partitions]atomic.Int64
	return func(p waltz.Partition, s driver.Stage) {
		switch s {
		case driver.StageStatement:
			statements[p].Add(1)
		case driver.StageCommitted:
			statements[p].Store(0)
		}
		if s != v.Stage || statements[p].Load() < int64(v.Statements) || reached.Add(1) != int64(v.At) {
			return
		}
		if err := process.Signal(os.Getpid(), v.Signal); err != nil {
			panic(err)
		}
		if v.Signal == syscall.SIGKILL {
			select {} // until it is delivered
		}
	}
}

// start starts a victim's process, which ends with the test. Its output is the test's.
func (v Victim) start(t *testing.T) *process.Child {
	t.Helper()
	text, err := json.Marshal(v)
	require.NoError(t, err)
	cmd := exec.Command(os.Args[0])
	if emulator := os.Getenv("WALTZ_TEST_EMULATOR"); emulator != "" { // the test was built for another architecture
		cmd = exec.Command(emulator, os.Args[0])
	}
	cmd.Env, cmd.Stderr = append(os.Environ(), victimVariable+"="+string(text)), t.Output()
	child, err := process.Start(cmd, process.Options{Orphan: syscall.SIGKILL})
	require.NoError(t, err)
	t.Cleanup(func() { child.Kill() })
	return child
}

// Pause starts a victim, and returns when it has paused itself. resume lets it go on, and demands
// that it reaches the end of the log.
func Pause(t *testing.T, v Victim) (resume func()) {
	t.Helper()
	v.Signal = process.Pause
	child := v.start(t)
	require.Eventually(t, func() bool { return process.Paused(child.Pid()) || !child.Alive() }, patience, time.Millisecond)
	require.True(t, child.Alive(), "it has ended before its pause")
	return func() {
		t.Helper()
		require.NoError(t, child.Signal(process.Resume))
		require.NoError(t, child.Wait(t.Context()))
	}
}

// kill runs a victim until it has killed itself. It returns false if the victim has reached the end
// of the log first.
func (d Database[Tx, S]) kill(t *testing.T, db *sql.DB, v Victim) bool {
	t.Helper()
	v.Signal = syscall.SIGKILL
	err := v.start(t).Wait(t.Context())
	if err == nil {
		return false
	}
	require.EqualError(t, err, "signal: killed")
	if d.Others != "" { // the server may still be busy with a COMMIT
		require.Eventually(t, func() bool {
			var n int
			return db.QueryRowContext(t.Context(), d.Others).Scan(&n) == nil && n == 0
		}, patience, time.Millisecond, d.Others)
	}
	return true
}
