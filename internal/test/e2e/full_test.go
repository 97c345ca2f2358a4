package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/waltz-log/waltz/internal/lab/torture/callers"
	"github.com/waltz-log/waltz/internal/lab/torture/history"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/waltz"
)

// mountWorker mounts a small file system that no other process can see. Then it replaces
// itself by the program j.Exec, which can use the file system.
func mountWorker(_ context.Context, j job) error {
	if err := unix.Mount("tmpfs", j.Dir, "tmpfs", 0, fmt.Sprintf("size=%d", j.Size)); err != nil {
		return fmt.Errorf("mount a tmpfs on %s: %w", j.Dir, err)
	}
	if err := os.Unsetenv(workerEnv); err != nil {
		return err
	}
	return fmt.Errorf("exec %q: %w", j.Exec, syscall.Exec(j.Exec[0], j.Exec, os.Environ()))
}

// ownMounts returns attributes that give a process its own mount namespace. If the tests
// don't run as root, they also give it the right to mount there.
func ownMounts(t testing.TB) *syscall.SysProcAttr {
	t.Helper()
	testrun.NeedsMounts(t)

	attr := &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS}
	if os.Geteuid() != 0 {
		attr.Cloneflags |= syscall.CLONE_NEWUSER
		attr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	return attr
}

// TestFullDisk fills the file system under a running server. Appends must be refused with
// an error that says why, reads must go on, and nothing acknowledged may be lost. When
// there is room again, writing must go on by itself.
func TestFullDisk(t *testing.T) {
	s := unstarted(t, 1, command)
	mounted := filepath.Dir(s.dir)
	env, self := reexec(t, job{Kind: "mount", Dir: mounted, Size: testrun.Size[int64](240, 400, 400) << 20, Exec: s.command()})
	s.process = startIn(t, launch{attr: ownMounts(t)}, "waltz dev on a small file system", env, self[0])
	s.ready()
	inside := filepath.Join("/proc", strconv.Itoa(s.process.Pid()), "root", mounted)
	refused := make(chan error, 1)
	client := s.client(waltz.Options{Hooks: waltz.Hooks{Refused: func(_ waltz.Partition, err error) {
		if errors.Is(err, waltz.ErrStorageFull) {
			select {
			case refused <- err:
			default:
			}
		}
	}}})
	defer func() { require.NoError(t, client.Close()) }()

	h := &history.History{}
	some := testrun.Size(10, 50, 50)
	require.NoError(t, appendUntil(t, client, h, nil, some))
	fill(t, filepath.Join(inside, "ballast"))
	require.ErrorIs(t, appendUntil(t, client, h, refused, 1<<20), waltz.ErrStorageFull)
	whileFull := s.logs()
	status := statustest.New(t, &commands, "--log", s.url())
	status.Turns(runbook.DiskFull, "storages are full")

	require.NoError(t, os.Remove(filepath.Join(inside, "ballast")))
	resumes(t, client, h)
	status.TurnsGreen()
	require.NoError(t, appendUntil(t, client, h, nil, len(h.Ops)+some))
	require.Equal(t, history.Committed, h.Ops[len(h.Ops)-1].Outcome)
	h.Logs = s.logs()
	require.NoError(t, h.Check())
	for _, op := range h.Ops[:some] {
		require.Less(t, int(op.ID), len(whileFull[0]), "I1: what was acknowledged can be read")
	}
	require.Equal(t, h.Logs[0][:len(whileFull[0])], whileFull[0], "I2")
}

// appendUntil appends large transactions until the history has count calls, or until the
// log says that it refuses them. Each call has a short timeout, because the client tries
// again as long as its caller waits.
func appendUntil(t *testing.T, client *waltz.Client, h *history.History, refused <-chan error, count int) error {
	t.Helper()
	for len(h.Ops) < count {
		select {
		case err := <-refused:
			return err
		default:
		}
		name := fmt.Sprint("large-", len(h.Ops))
		op := history.Op{
			Client: "t", Name: name, Mark: waltz.None, Invoked: callers.Now(), Returned: history.Pending,
			Data: append([]byte(name+"\n"), make([]byte, 512<<10)...),
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		id, err := client.Append(ctx, 0, waltz.Transaction{Data: op.Data})
		cancel()
		if op.Outcome, op.ID = callers.Outcome(id, err); op.Outcome != history.Unknown {
			op.Returned = callers.Now()
		}
		h.Ops = append(h.Ops, op)
	}
	return nil
}

// resumes waits until appends are committed again.
func resumes(t *testing.T, client *waltz.Client, h *history.History) {
	t.Helper()
	eventually(t, "writing goes on", func() bool {
		require.NoError(t, appendUntil(t, client, h, nil, len(h.Ops)+1))
		return h.Ops[len(h.Ops)-1].Outcome == history.Committed
	})
}

// fill writes a file until the disk is full.
func fill(t *testing.T, path string) {
	t.Helper()
	f, err := os.Create(path)
	require.NoError(t, err)
	defer func() { require.NoError(t, f.Close()) }()
	for block := make([]byte, 1<<20); len(block) > 0; {
		if _, err = f.Write(block); err != nil {
			block = block[:len(block)/2]
		}
	}
	require.ErrorIs(t, err, syscall.ENOSPC)
}
