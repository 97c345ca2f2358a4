package sinks

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/givenlog"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// instanceVariable has the path of an instanceJob, in a process that is to be killed.
const instanceVariable = "WALTZ_TEST_INSTANCE"

// instanceJob is all that an instance needs. The real log is in the memory of the test, so it gets a copy.
type instanceJob struct {
	DB, File, LogID string
	Partitions      [][]waltz.Committed
}

// instanceBatchMax is the largest number of transactions in a batch of an instance.
const instanceBatchMax = 3

// Two instances apply four partitions, and are killed again and again. In each snapshot that a reader takes in
// the meantime, the views are their SELECTs.
func TestMaterializedViewsSurviveKills(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	if path := os.Getenv(instanceVariable); path != "" {
		beInstance(t, path)
		return
	}
	kills := testrun.Size(2, 5, 100) // of each instance
	const batchesMax = 8             // in the life of a process
	onDatabases(t, func(t *testing.T, db string) {
		log, changes := waltztest.New(t, 4), newStockDrawer(seeded(0, 0), 4)
		client := log.Client()
		file := stockWith(mixedViews...) + fmt.Sprintf("batch: { transactions: %d }\n", instanceBatchMax)
		job := instanceJob{DB: db, File: file, LogID: client.LogID()}
		for p, all := range changes.batch(2 * (kills + 1) * batchesMax * instanceBatchMax) {
			for _, tx := range all {
				log.Append(waltz.Partition(p), tx)
			}
			job.Partitions = append(job.Partitions, log.All(waltz.Partition(p)))
		}
		path := filepath.Join(t.TempDir(), "job.json")
		text, err := json.Marshal(job)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path, text, 0o600))

		sink, err := Parse("stock.yaml", []byte(job.File), Options{DB: db})
		require.NoError(t, err)
		view, err := sink.Open(t.Context(), client, applier.Options{})
		require.NoError(t, err)
		require.NoError(t, view.Close())

		ctx, cancel := context.WithCancel(t.Context())
		var instances sync.WaitGroup
		defer instances.Wait()
		defer cancel()
		var atWork atomic.Int64
		ended := make(chan error) // an instance starts again only when the reader has had a turn
		for range 2 {
			instances.Go(func() {
				for life := range kills + 1 {
					batches := 1 + rand.IntN(batchesMax)
					if life == kills {
						batches = math.MaxInt
					}
					early, err := runInstance(ctx, path, batches)
					if early {
						atWork.Add(1)
					}
					select {
					case ended <- err:
					case <-ctx.Done():
						return
					}
				}
			})
		}
		judge, snapshots := newViewJudge(t, db, job.File), 0
		for lives := 0; lives < 2*(kills+1); snapshots++ {
			judge.about = fmt.Sprintf("after %d processes have ended", lives)
			select {
			case err := <-ended:
				require.NoError(t, err)
				lives++
			default:
			}
			judge.compare()
		}
		t.Logf("%d kills before the end of the log, %d snapshots", atWork.Load(), snapshots)
		require.Positive(t, atWork.Load())
		judge.allLively()

		checks, err := sink.Verify(t.Context(), client, 0)
		require.NoError(t, err)
		require.NotEmpty(t, checks)
		for _, c := range checks {
			require.Empty(t, c.Wrong, c.Check)
			require.Zero(t, c.Behind, c.Check)
		}
	})
}

// runInstance starts a process, and kills it at a random moment after it has applied some batches, or when it
// is at the end of the log. It reports whether that was before the end.
func runInstance(ctx context.Context, job string, batches int) (early bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, testrun.Size(5*time.Minute, 10*time.Minute, 30*time.Minute)) // it may try again forever
	defer cancel()
	child := exec.CommandContext(ctx, os.Args[0], "-test.run=^TestMaterializedViewsSurviveKills$")
	child.Env = append(os.Environ(), instanceVariable+"="+job)
	if _, err := child.StdinPipe(); err != nil {
		return false, err
	}
	out, err := child.StdoutPipe()
	if err != nil {
		return false, err
	}
	child.Stderr = child.Stdout
	if err := child.Start(); err != nil {
		return false, err
	}
	var said strings.Builder
	doomed, atEnd := false, false
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var took time.Duration
		if _, err := fmt.Sscanf(lines.Text(), "applied in %d", &took); err == nil {
			if batches--; batches == 0 {
				doomed = true
				defer time.AfterFunc(rand.N(took+1), cancel).Stop()
			}
		} else if lines.Text() == "at the end" {
			atEnd = true
			cancel()
		} else {
			said.WriteString(lines.Text() + "\n")
		}
	}
	err = child.Wait()
	if !doomed && !atEnd || child.ProcessState.Exited() || strings.Contains(said.String(), "DATA RACE") {
		return false, fmt.Errorf("an instance has failed: %w\n%s", err, said.String())
	}
	return !atEnd, nil
}

// beInstance applies the log, and says how far it is. It runs until it is killed, or until the test has gone.
func beInstance(t *testing.T, path string) {
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	var job instanceJob
	require.NoError(t, json.Unmarshal(text, &job))
	sink, err := Parse("stock.yaml", []byte(job.File), Options{DB: job.DB})
	require.NoError(t, err)
	log := copiedLog{givenlog.New(job.Partitions, func() int { return 1 + rand.IntN(instanceBatchMax) }), job}
	view, err := sink.OpenLog(t.Context(), log, applier.Options{Hooks: applier.Hooks{
		Applied: func(_ waltz.Partition, _ int, _ waltz.ID, took time.Duration) { fmt.Printf("applied in %d\n", took) },
		Retrying: func(p waltz.Partition, f applier.Fault, _ time.Duration) {
			fmt.Println("partition", p, "tries again:", f)
		},
	}})
	require.NoError(t, err)
	defer view.Close()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	go func() {
		for p, all := range job.Partitions {
			if err := view.WaitFor(ctx, waltz.Partition(p), all[len(all)-1].ID); err != nil {
				fmt.Println(err)
				stop()
				return
			}
		}
		fmt.Println("at the end")
	}()
	require.NoError(t, view.Run(ctx))
}

// copiedLog passes for the log whose transactions it has.
type copiedLog struct {
	*givenlog.Log
	job instanceJob
}

func (l copiedLog) LogID() string { return l.job.LogID }

func (l copiedLog) Stamp(_ context.Context, p waltz.Partition, id waltz.ID) (waltz.Stamp, error) {
	return l.job.Partitions[p][id].Stamp, nil
}

// Subscribe returns a feed that does not wait for its last batch, which the other instance may have applied.
func (l copiedLog) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	feed, err := l.Log.Subscribe(ctx, o)
	l.Applied(o.Partition, 0, math.MaxInt64, 0)
	return feed, err
}
