package main

import (
	"bufio"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestMain(m *testing.M) {
	_ = os.Unsetenv("WALTZ_LOG") // no test may act on a developer's own log or database
	_ = os.Unsetenv("WALTZ_DB")
	code := servers.Run(m)
	built.Remove()
	os.Exit(code)
}

var servers dbtest.Servers

func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir:   "testdata/script",
		Setup: setUp,
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){
			"devup":     devUp,
			"devdown":   devDown,
			"up":        up,
			"start":     start,
			"follow":    follow,
			"die":       die,
			"halt":      halt,
			"zookeeper": newZooKeeper,
			"until":     until,
			"exits":     exits,
			"interrupt": interrupt,
			"freeport":  freePort,
			"json":      checkJSON,
			"remedy":    remedy,
			"waltz":     succeeds,
		},
	})
}

// remedy runs a command that the last program printed. PATTERN is a regular expression that
// matches the whole command: remedy PATTERN
func remedy(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: remedy PATTERN")
	}
	command := strings.Fields(regexp.MustCompile(args[0]).FindString(ts.ReadFile("stderr") + ts.ReadFile("stdout")))
	if len(command) == 0 {
		ts.Fatalf("nothing that was printed is a command like %s", args[0])
	}
	succeeds(ts, false, command[1:])
}

// exits runs waltz and checks its exit code: exits CODE ARGS...
func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 1 {
		ts.Fatalf("usage: exits CODE [ARG...]")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	if got := runWaltz(ts, args[1:]); got != want {
		ts.Fatalf("exit code %d, want %d", got, want)
	}
}

// succeeds runs waltz, which must succeed: waltz ARG...
func succeeds(ts *testscript.TestScript, neg bool, args []string) {
	exits(ts, neg, append([]string{"0"}, args...))
}

// freePort sets a variable to a TCP port that nobody uses: freeport NAME
func freePort(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: freeport NAME")
	}
	ports, err := process.FreePorts(1)
	ts.Check(err)
	ts.Setenv(args[0], strconv.Itoa(ports[0]))
}

// checkJSON checks that stdout is exactly one JSON object with these keys, and with these
// values if they are given: json KEY[=VALUE]...
func checkJSON(ts *testscript.TestScript, neg bool, args []string) {
	dec := json.NewDecoder(strings.NewReader(ts.ReadFile("stdout")))
	var object map[string]any
	if err := dec.Decode(&object); err != nil {
		ts.Fatalf("stdout is no JSON object: %v", err)
	}
	if dec.More() {
		ts.Fatalf("stdout has more than one JSON value")
	}
	for _, arg := range args {
		key, want, compare := strings.Cut(arg, "=")
		value, ok := object[key]
		text, err := json.Marshal(value)
		ts.Check(err)
		if !ok || compare && string(text) != want && value != want {
			ts.Fatalf("key %s is %s (there: %v), want %q", key, text, ok, want)
		}
	}
	if neg {
		ts.Fatalf("json cannot be negated")
	}
}

// devUp starts waltz dev and waits until it is ready. It sets ADDR to its address, HOST
// to the same without waltz://, and METRICS to the address of its metrics: devup ARG...
func devUp(ts *testscript.TestScript, neg bool, args []string) {
	if neg {
		ts.Fatalf("devup cannot be negated")
	}
	d := &devProcess{exited: make(chan struct{})}
	ts.Setenv("ADDR", "")
	cmd := scriptCommand(ts, append([]string{"dev", "--output", "json", "--log-level", "warn"}, args...)...)
	d.cmd = cmd
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	ts.Check(err)
	ts.Check(cmd.Start())
	var r ready
	err = json.NewDecoder(out).Decode(&r)
	go func() {
		d.err = cmd.Wait()
		close(d.exited)
	}()
	ts.Defer(func() {
		_ = cmd.Process.Kill() // unless devdown has ended it
		<-d.exited
	})
	if err != nil {
		ts.Fatalf("waltz dev did not become ready: %v", err)
	}
	ts.Setenv("ADDR", r.Address)
	ts.Setenv("HOST", strings.TrimPrefix(r.Address, "waltz://"))
	ts.Setenv("METRICS", r.Metrics)
	processes(ts)["dev"] = d
}

type devProcess struct {
	cmd    *exec.Cmd
	exited chan struct{}
	err    error
}

type processKey struct{}

// processes returns the processes that a script has started, by name.
func processes(ts *testscript.TestScript) map[string]*devProcess {
	return ts.Value(processKey{}).(map[string]*devProcess)
}

// scriptCommand returns the command that runs waltz in the script's folder.
func scriptCommand(ts *testscript.TestScript, args ...string) *exec.Cmd {
	testrun.NeedsServer(subtest(ts), "Waltz servers as processes")

	cmd, err := built.command(args...)
	ts.Check(err)
	cmd.Dir = ts.MkAbs(".")
	return cmd
}

// devDown sends a signal to waltz dev and checks its exit code: devdown term|kill CODE
func devDown(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: devdown term|kill CODE")
	}
	d := processes(ts)["dev"]
	ts.Check(d.cmd.Process.Signal(map[string]os.Signal{"term": syscall.SIGTERM, "kill": syscall.SIGKILL}[args[0]]))
	<-d.exited
	if got := strconv.Itoa(d.cmd.ProcessState.ExitCode()); got != args[1] {
		ts.Fatalf("waltz dev ended with %s, want %s", got, args[1])
	}
}

// interrupt runs waltz until it prints a line that contains TEXT. Then it interrupts it
// and checks its exit code: interrupt CODE TEXT ARG...
func interrupt(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: interrupt CODE TEXT [ARG...]")
	}
	cmd := scriptCommand(ts, args[2:]...)
	out, err := cmd.StdoutPipe()
	ts.Check(err)
	ts.Check(cmd.Start())
	for lines := bufio.NewScanner(out); lines.Scan() && !strings.Contains(lines.Text(), args[1]); {
	}
	ts.Check(cmd.Process.Signal(os.Interrupt))
	_, err = io.Copy(io.Discard, out)
	ts.Check(err)
	_ = cmd.Wait() // the exit code tells
	if got := strconv.Itoa(cmd.ProcessState.ExitCode()); got != args[0] {
		ts.Fatalf("exit code %s, want %s", got, args[0])
	}
}
