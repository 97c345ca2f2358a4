package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/text/plural"
	"github.com/waltz-log/waltz/waltz"
)

const (
	accounts  = 6 // so few that the ledgers often debit the same account at once
	customers = 8
	roundTime = 3 * time.Second
	killAfter = 50 // transactions of a round, before a process is killed
)

func (d *demo) runCalmly(ctx context.Context) error {
	d.chapter("Transfers under load", fmt.Sprintf(`
In each of three rounds, %d customers send transfers between %d accounts to both ledgers (ledger load).
A customer who gets no answer asks the other ledger, with the same idempotency key.`, customers, accounts))

	d.say("Round 1: nothing fails.")
	load, err := d.startLoad()
	if err != nil {
		return err
	}
	return d.finishLoad(ctx, load, false)
}

func (d *demo) loseApplier(ctx context.Context) error {
	victim := d.ledgers[1]
	d.say("Round 2: an applier dies.")
	load, err := d.startBusyLoad(ctx)
	if err != nil {
		return err
	}

	// The counter dies with its process.
	victim.earlierRetries, err = victim.retries(ctx)
	if err != nil {
		return err
	}
	if !victim.Kill() {
		return fmt.Errorf("the %s has ended by itself", victim.name)
	}
	d.say("  Killed the %s, and with it its applier (SIGKILL).", victim.name)
	if err := d.finishLoad(ctx, load, true); err != nil {
		return err
	}

	marks, err := victim.db.marks(ctx, ledgerView)
	if err != nil {
		return err
	}
	end, err := d.logEnd(ctx)
	if err != nil {
		return err
	}
	d.say("  Its tables are %s behind the log.", plural.Count(count(end)-count(marks), "transaction"))

	if err := d.startLedger(ctx, victim); err != nil {
		return err
	}
	d.say("  Started it again. Its applier continues where the tables end.")
	return nil
}

func (d *demo) loseServer(ctx context.Context) error {
	d.say("Round 3: a server dies.")
	victim, err := d.owner(ctx)
	if err != nil {
		return err
	}
	load, err := d.startBusyLoad(ctx)
	if err != nil {
		return err
	}

	killedAt := time.Now()
	wasRunning, err := victim.Kill(ctx)
	if err != nil {
		return err
	}
	if !wasRunning {
		return fmt.Errorf("%s has ended by itself", victim.Name)
	}
	if !load.Alive() {
		return errors.New("the load has ended before the server was killed")
	}
	d.say("  Killed %s, the owner of partition 0 (SIGKILL).", victim.Name)

	if _, err := d.logEnd(ctx); err != nil {
		return err
	}
	pause := time.Since(killedAt)
	successor, err := d.owner(ctx)
	if err != nil {
		return err
	}
	d.say("  After %.1f s, %s has taken over.", pause.Seconds(), successor.Name)

	if err := d.finishLoad(ctx, load, false); err != nil {
		return err
	}

	if err := victim.Start(); err != nil {
		return err
	}
	if err := victim.Await(ctx); err != nil {
		return err
	}
	d.say("  Started %s again.", victim.Name)
	return nil
}

// owner returns the server that owns partition 0.
func (d *demo) owner(ctx context.Context) (*localcluster.Process, error) {
	out, err := d.output(ctx, d.waltzCommand("cluster", "status", "--output", "json"))
	if err != nil {
		return nil, err
	}
	var status struct {
		States [partitions]struct{ Owner string }
	}
	if err := json.Unmarshal(out, &status); err != nil {
		return nil, fmt.Errorf("read the cluster's status: %w", err)
	}

	i := slices.IndexFunc(d.cluster.Servers, func(p *localcluster.Process) bool { return p.Name == status.States[0].Owner })
	if i < 0 {
		return nil, fmt.Errorf("no server owns partition 0: %s", out)
	}
	return d.cluster.Servers[i], nil
}

// startLoad starts one round of transfers. The first round also opens the accounts.
func (d *demo) startLoad() (*job, error) {
	return d.startJob(d.ledgerCommand(
		"load", "--url", d.ledgers[0].url()+","+d.ledgers[1].url(), "--output", "json",
		"--connections", strconv.Itoa(customers), "--accounts", strconv.Itoa(accounts), "--first-account", "1",
		"--duration", roundTime.String(), "--warmup", "0s",
	))
}

// startBusyLoad starts a round, and returns when its transfers are reaching the log.
func (d *demo) startBusyLoad(ctx context.Context) (*job, error) {
	// Otherwise the rest of the last round could be taken for this one.
	before, err := d.settle(ctx)
	if err != nil {
		return nil, err
	}
	load, err := d.startLoad()
	if err != nil {
		return nil, err
	}

	err = process.Until(ctx, load.Alive, func(ctx context.Context) error {
		end, err := d.logEnd(ctx)
		if err != nil {
			return err
		}
		if added := count(end) - count(before); added < killAfter {
			return fmt.Errorf("only %d of %d transactions are in the log", added, killAfter)
		}
		return nil
	})
	if err != nil {
		_, loadErr := load.output(ctx)
		return nil, errors.Join(fmt.Errorf("wait for the load: %w", err), loadErr)
	}
	return load, nil
}

// finishLoad waits for the end of a round, and prints its result.
func (d *demo) finishLoad(ctx context.Context, load *job, ledgerKilled bool) error {
	out, loadErr := load.output(ctx)
	var result struct {
		Rate     float64 `json:"transfers_per_sec"`
		Failures int     // requests that got no answer, and were sent to the other ledger
	}
	if err := json.Unmarshal(out, &result); err != nil {
		return errors.Join(loadErr, fmt.Errorf("read the result of the load: %w", err))
	}

	// The load prints a result only if every transfer was answered in the end. It still fails if it
	// had to ask the other ledger, which is expected after a kill.
	if loadErr != nil && !ledgerKilled {
		return loadErr
	}
	if ledgerKilled && result.Failures == 0 {
		return errors.New("the load has ended before the ledger was killed")
	}

	if ledgerKilled {
		d.say("  %s got no answer, and went to the other ledger.", plural.Count(result.Failures, "request"))
	}
	d.say("  Every transfer was answered, %.0f a second.", result.Rate)
	return nil
}

// logEnd returns the ID of the last transaction in each partition.
func (d *demo) logEnd(ctx context.Context) (end []waltz.ID, _ error) {
	for p := range waltz.Partition(partitions) {
		id, err := d.log.HighWaterMark(ctx, p)
		if err != nil {
			return nil, fmt.Errorf("read the end of partition %d: %w", p, err)
		}
		end = append(end, id)
	}
	return end, nil
}

// count returns the number of transactions up to these IDs, one for each partition.
func count(ids []waltz.ID) (n int64) {
	for _, id := range ids {
		n += int64(id) + 1
	}
	return n
}
