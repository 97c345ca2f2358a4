package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/lab/torture/callers"
	"github.com/waltz-log/waltz/waltz"
)

// workerEnv carries the job of a worker process, as JSON.
const workerEnv = "WALTZ_E2E_WORKER"

// job is the job of a worker process.
type job struct {
	Kind       string // kind of worker
	Name       string // name of this process, unique in its test
	Log        string // address of the log
	Record     string // file that its recording is appended to
	View       string // SQLite file or address of a database, for workers that have one
	Listen     string // address at which it serves HTTP
	MemoryMax  int    // of its service
	Seed       uint64
	Goroutines int          // number of goroutines that call concurrently
	Calls      int          // number of calls after which the worker ends; 0 if it never ends by itself
	Accounts   int          // number of accounts, for transfers
	CrashStage driver.Stage // step of the applier at which the worker kills itself
	CrashAt    int          // do that when it reaches the step for the n-th time; 0 for never
	ToEnd      bool         // end when the view has everything that was in the log at the start
	Key        string       // business key
	Dir        string       // folder on which a small file system is mounted
	Size       int64        // size of that file system in bytes
	Exec       []string     // command that runs on that file system
}

// work is the main function of a worker process.
func work(text string) error {
	var j job
	if err := json.Unmarshal([]byte(text), &j); err != nil {
		return fmt.Errorf("read job: %w", err)
	}
	kinds := map[string]func(context.Context, job) error{
		"append": appendWorker,
		"feed":   feedWorker,
		"mount":  mountWorker,
		"view":   viewWorker,
		"move":   moveWorker,
		"key":    keyWorker,
		"hotel":  hotelWorker,
	}
	run := kinds[j.Kind]
	if run == nil {
		return fmt.Errorf("job %q is unknown", j.Kind)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { // stdin ends when the test stops this worker, or when the test's process has ended
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	return run(ctx, j)
}

// startWorker starts this test binary again, as a worker with this job.
func startWorker(t testing.TB, j job) *child {
	t.Helper()
	env, argv := reexec(t, j)
	return start(t, j.Name, env, argv[0])
}

// reexec returns the environment and the command line that start this test binary as a
// worker.
func reexec(t testing.TB, j job) (env, argv []string) {
	t.Helper()
	self, err := os.Executable()
	require.NoError(t, err)
	text, err := json.Marshal(j)
	require.NoError(t, err)
	return []string{workerEnv + "=" + string(text)}, []string{self}
}

// dial connects a worker to the log. It tries until the log answers.
func (j job) dial(ctx context.Context) (*waltz.Client, error) {
	logger := slog.New(slog.NewTextHandler(os.Stderr, nil))
	for {
		client, err := waltz.Dial(ctx, j.Log, waltz.Options{Logger: logger})
		if err == nil || ctx.Err() != nil {
			return client, err
		}
		logger.Info("dial again", "error", err)
		if err := pause(ctx, 10*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// pause waits for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// appendWorker appends until it is stopped, or until it has made its calls.
func appendWorker(ctx context.Context, j job) error {
	client, err := j.dial(ctx)
	if err != nil {
		return err
	}
	rec, err := callers.NewRecorder(j.Record, os.Stdout)
	if err != nil {
		return err
	}
	a := &callers.Appender{Name: j.Name, Client: client, Recorder: rec, Seed: j.Seed, Goroutines: j.Goroutines, Calls: j.Calls, Locks: 60}
	return errors.Join(a.Run(ctx), client.Close(), rec.Close())
}
