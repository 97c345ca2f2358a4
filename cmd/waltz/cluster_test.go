package main

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// up starts a process of a cluster and waits until it is ready: up NAME ARG...
func up(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: up NAME ARG...")
	}
	p := &devProcess{exited: make(chan struct{})}
	p.cmd = scriptCommand(ts, append(args[1:], "--output", "json", "--log-level", "error")...)
	p.cmd.Stderr = os.Stderr
	out, err := p.cmd.StdoutPipe()
	ts.Check(err)
	ts.Check(p.cmd.Start())
	var ready map[string]any
	err = json.NewDecoder(out).Decode(&ready)
	go func() {
		p.err = p.cmd.Wait()
		close(p.exited)
	}()
	ts.Defer(func() {
		_ = p.cmd.Process.Kill() // unless die has ended it
		<-p.exited
	})
	if err != nil {
		ts.Fatalf("%s did not become ready: %v", args[0], err)
	}
	processes(ts)[args[0]] = p
}

// start is like up, but does not wait until the process is ready: start NAME ARG...
func start(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: start NAME ARG...")
	}
	p := &devProcess{exited: make(chan struct{}), cmd: scriptCommand(ts, append(args[1:], "--log-level", "error")...)}
	ts.Check(p.cmd.Start())
	go func() {
		p.err = p.cmd.Wait()
		close(p.exited)
	}()
	ts.Defer(func() {
		_ = p.cmd.Process.Kill() // unless die has ended it
		<-p.exited
	})
	processes(ts)[args[0]] = p
}

// follow runs the command that the last command has printed, with additional arguments,
// and checks its exit code: follow CODE [ARG...]
func follow(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 1 {
		ts.Fatalf("usage: follow CODE [ARG...]")
	}
	for line := range strings.Lines(ts.ReadFile("stdout")) {
		if words, ok := strings.CutPrefix(line, "  waltz "); ok {
			exits(ts, false, slices.Concat(args[:1], strings.Fields(words), args[1:]))
			return
		}
	}
	ts.Fatalf("no command was printed")
}

// die kills a process that up has started: die NAME
func die(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 || processes(ts)[args[0]] == nil {
		ts.Fatalf("usage: die NAME, of a process that is up")
	}
	p := processes(ts)[args[0]]
	ts.Check(p.cmd.Process.Kill())
	<-p.exited
}

// halt asks a process that up has started to end, which must succeed: halt NAME
func halt(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 || processes(ts)[args[0]] == nil {
		ts.Fatalf("usage: halt NAME, of a process that is up")
	}
	p := processes(ts)[args[0]]
	ts.Check(p.cmd.Process.Signal(syscall.SIGTERM))
	<-p.exited
	ts.Check(p.err)
}

// newZooKeeper sets a variable to an empty place in ZooKeeper, for --zk: zookeeper NAME
func newZooKeeper(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: zookeeper NAME")
	}

	t := subtest(ts)
	_, place, _ := strings.Cut(servers.ZooKeeper(t).NewDatabase(t), "@") // without a user, everybody may read it
	ts.Setenv(args[0], place)
}

// untilMax is how long until tries.
const untilMax = 60 * time.Second

// until runs waltz again and again until it prints a text. The exit code does not matter:
// until TEXT ARG...
func until(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: until TEXT ARG...")
	}
	again := time.NewTicker(100 * time.Millisecond)
	defer again.Stop()
	for end := time.Now().Add(untilMax); ; <-again.C {
		out, _, _ := runHere(args[1:])
		if strings.Contains(out, args[0]) {
			return
		}
		if time.Now().After(end) {
			ts.Fatalf("it never printed %q; last: %s", args[0], out)
		}
	}
}
