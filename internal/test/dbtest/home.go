package dbtest

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// home is the folder of one server, with its owner. A watcher process cleans up the
// folder, even if this process is killed.
type home struct {
	dir     string
	as      *syscall.Credential // owner; nil if it is the user of this process
	watcher *exec.Cmd
	pipe    io.Closer // when it is closed, the watcher cleans up
}

// watch is the watcher's shell script. It waits until its input ends. Then it ends the
// server whose process ID is in the file pid, and removes the folder.
const watch = `cat >/dev/null
if [ -s "$1/pid" ]; then
	p=$(cat "$1/pid")
	kill -CONT "$p"; kill -QUIT "$p"
	n=0; while kill -0 "$p" && [ $n -lt 40 ]; do sleep 0.05; n=$((n+1)); done
	kill -KILL "$p"
fi
n=0; until rm -rf "$1" || [ $n -ge 40 ]; do sleep 0.05; n=$((n+1)); done`

// dirVariable is an environment variable. It names the folder in which the servers keep their data.
// Default: the folder for temporary files.
const dirVariable = "WALTZ_TEST_SERVERS_DIR"

func newHome(name string, users ...string) (*home, error) {
	as, err := credential(os.Getuid(), users...)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(os.Getenv(dirVariable), "waltz-"+name+"-")
	if err != nil {
		return nil, err
	}
	h := &home{dir: dir, as: as}
	if as != nil {
		if err := os.Chown(dir, int(as.Uid), int(as.Gid)); err != nil {
			return nil, err
		}
	}
	h.watcher = exec.Command("/bin/sh", "-c", watch, "watch", dir)
	h.watcher.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that Ctrl-C does not end it
	if h.pipe, err = h.watcher.StdinPipe(); err != nil {
		return nil, err
	}
	if err := h.watcher.Start(); err != nil {
		return nil, fmt.Errorf("start the watcher of %s: %w", dir, err)
	}
	return h, nil
}

func (h *home) path(name string) string { return filepath.Join(h.dir, name) }

// close removes the folder. The server must have ended.
func (h *home) close() error {
	err := h.pipe.Close()
	if waited := h.watcher.Wait(); err == nil {
		err = waited
	}
	return err
}

// command returns a command that runs in the folder, as its owner.
func (h *home) command(name string, args ...string) *exec.Cmd {
	c := exec.Command(name, args...)
	c.Dir = h.dir
	c.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + h.dir, "TMPDIR=" + h.dir, "LC_ALL=C", "TZ=UTC"}
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: h.as}
	return c
}

// run runs a program in the folder, and waits until it has ended.
func (h *home) run(name string, args ...string) error {
	out, err := h.command(name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", name, err, bytes.TrimSpace(out))
	}
	return nil
}

// write creates a file that belongs to the folder's owner.
func (h *home) write(name, text string) error {
	if err := os.WriteFile(h.path(name), []byte(text), 0o600); err != nil {
		return err
	}
	if h.as == nil {
		return nil
	}
	return os.Chown(h.path(name), int(h.as.Uid), int(h.as.Gid))
}
