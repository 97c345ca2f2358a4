package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/waltz-log/waltz/internal/lab/torture/history"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
)

// syncGate can make the syncs of a process fail: fsync, fdatasync, and writes with
// O_DSYNC. Before each of them, the kernel asks the gate (user notification of seccomp).
// The process runs the same program that users get, which does not notice the gate.
type syncGate struct {
	launch  launch
	fd      int
	failing atomic.Bool
	failed  atomic.Int64 // number of calls that have failed
}

// newSyncGate returns a gate for one process. Start that with the gate's launch.
func newSyncGate(t *testing.T) *syncGate {
	t.Helper()
	g := &syncGate{}
	stop, stopped := make(chan struct{}), make(chan error, 1)
	g.launch.thread = func() (err error) {
		if g.fd, err = filterSyncs(); err == nil {
			go func() { stopped <- g.serve(stop) }()
		}
		return err
	}
	t.Cleanup(func() { // runs after the clean-up of the process, which is registered later
		if g.fd > 0 {
			close(stop)
			require.NoError(t, errors.Join(<-stopped, unix.Close(g.fd)))
		}
	})
	return g
}

// filterSyncs makes the kernel ask before each sync of this thread and of the processes that it
// starts. It returns the file from which the questions are read.
func filterSyncs() (int, error) {
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	program := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: 0}, // the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FSYNC, Jt: 3},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FDATASYNC, Jt: 2},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_PWRITE64, Jt: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	filter := unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&filter)))
	if errno != 0 {
		return 0, fmt.Errorf("this test needs Linux 5.5 with seccomp, and that no filter with a listener is there already: %w", errno)
	}
	return int(fd), nil
}

// question and answer are the kernel's struct seccomp_notif and seccomp_notif_resp.
type question struct {
	id         uint64
	pid, flags uint32
	nr         int32
	arch       uint32
	at         uint64
	args       [6]uint64
}

type answer struct {
	id    uint64
	val   int64
	errno int32
	flags uint32
}

// syncs reports whether the call makes data durable. A write does that if its file was
// opened with O_DSYNC. If the gate can't find that out, it returns false.
func (q *question) syncs() bool {
	if q.nr != unix.SYS_PWRITE64 {
		return true
	}
	info, err := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%d", q.pid, q.args[0]))
	if err != nil {
		return false
	}
	found := regexp.MustCompile(`(?m)^flags:\s*([0-7]+)$`).FindSubmatch(info)
	if found == nil {
		return false
	}
	flags, err := strconv.ParseUint(string(found[1]), 8, 64)
	return err == nil && flags&unix.O_DSYNC != 0
}

// serve answers the kernel's questions until stop is closed. Then no process may be left
// that could ask.
func (g *syncGate) serve(stop <-chan struct{}) error {
	const wait = 20 // milliseconds between two looks at stop
	for {
		select {
		case <-stop:
			return nil
		default:
		}
		ready := []unix.PollFd{{Fd: int32(g.fd), Events: unix.POLLIN}}
		if n, err := unix.Poll(ready, wait); err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("poll: %w", err)
		} else if n <= 0 || ready[0].Revents&unix.POLLIN == 0 {
			continue
		}
		if err := g.answer(); err != nil {
			return err
		}
	}
}

// answer lets one call go on, or makes it fail. In the meantime, the process may have
// ended, or a signal may have interrupted the call, which then asks again.
func (g *syncGate) answer() error {
	var q question
	if err := ioctl(g.fd, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&q)); err != nil {
		if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EINTR) {
			return nil
		}
		return fmt.Errorf("receive: %w", err)
	}
	a := answer{id: q.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	failing := g.failing.Load() && q.syncs()
	if failing {
		a.flags, a.errno = 0, -int32(unix.EIO)
	}
	switch err := ioctl(g.fd, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&a)); {
	case errors.Is(err, unix.ENOENT):
		return nil
	case err != nil:
		return fmt.Errorf("send: %w", err)
	}
	if failing {
		g.failed.Add(1)
	}
	return nil
}

func ioctl(fd int, request uintptr, arg unsafe.Pointer) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(arg)); errno != 0 {
		return errno
	}
	return nil
}

// TestFailedFsyncEndsTheProcess makes a sync of the server fail. The server must end at
// once with exit code 1, and say why. The last append must not be acknowledged.
// Everything that was acknowledged must be there after the next start.
func TestFailedFsyncEndsTheProcess(t *testing.T) {
	s := unstarted(t, 2, command)
	gate := newSyncGate(t)
	s.in = gate.launch
	s.start()
	client := s.client(waltz.Options{})
	defer func() { require.NoError(t, client.Close()) }()
	h := &history.History{}
	require.NoError(t, appendUntil(t, client, h, nil, 20))
	for _, op := range h.Ops {
		require.Equal(t, history.Committed, op.Outcome)
	}

	gate.failing.Store(true)
	require.NoError(t, appendUntil(t, client, h, nil, 21))
	require.Equal(t, history.Unknown, h.Ops[20].Outcome, "I1, I8: it was not synced")
	requireDiskFailure(t, gate, s.process, s.dir)
	lines, _ := s.process.have()
	require.Len(t, lines, 1, "nothing but that it was ready")

	s.in = launch{}
	s.start()
	resumes(t, client, h)
	h.Logs = s.logs()
	require.NoError(t, h.Check())
}

// requireDiskFailure waits until a process has ended because a sync failed. It must say why,
// with its folder, once, in its last line.
func requireDiskFailure(t *testing.T, gate *syncGate, p *child, dir string) {
	t.Helper()
	select {
	case <-p.Ended():
	case <-time.After(patience()):
		require.Fail(t, "it goes on after a failed sync", p.stderr())
	}
	require.Positive(t, gate.failed.Load())
	require.Equal(t, 1, p.State().ExitCode(), p.stderr())
	said := regexp.MustCompile(`(?m)^waltz: .*`).FindString(p.stderr())
	for _, text := range []string{dir, "storage has failed", syscall.EIO.Error()} {
		require.Contains(t, said, text)
	}
	require.True(t, strings.HasSuffix(p.stderr(), said+"\n"), "the reason comes last: %s", p.stderr())
	require.NotContains(t, p.stderr(), "level=ERROR", "it is said once")
}

// TestFailedFsyncEndsTheStorage does the same to a storage that has a process of its own.
func TestFailedFsyncEndsTheStorage(t *testing.T) {
	binary, dir := command(t, "./cmd/waltz"), t.TempDir()
	storage, server := dbtest.FreeAddress(t), dbtest.FreeAddress(t)
	leader := start(t, "server", nil, binary, "server", "run", "--create", "--metadata", "file://"+filepath.Join(dir, "m"),
		"--storages", "s1="+storage, "--listen", server)
	gate := newSyncGate(t)
	s1 := startIn(t, gate.launch, "storage", nil, binary, "storage", "run", "--name", "s1", "--dir", filepath.Join(dir, "s1"), "--listen", storage)
	leader.line(t, "the line that tells the address", func(line string) (string, bool) { return line, strings.Contains(line, server) })

	gate.failing.Store(true)
	c, err := waltz.Dial(t.Context(), "waltz://"+server, waltz.Options{})
	require.NoError(t, err)
	defer func() { require.NoError(t, c.Close()) }()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		<-s1.Ended()
		cancel()
	}()
	_, err = c.Append(ctx, 0, waltz.Transaction{})
	require.Error(t, err, "I1: it was not synced")
	requireDiskFailure(t, gate, s1, dir)
}
