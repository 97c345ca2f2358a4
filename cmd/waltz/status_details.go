package main

import (
	"cmp"
	"context"
	"io"
	"strings"
	"sync"

	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/ops/unchecked"
)

// detailFlags adds --check and --timeout to a command that prints details of waltz status. Call it
// after adding the other flags.
func detailFlags(cmd *command) {
	f := cmd.Flags()
	f.BoolVar(&cmd.exitByVerdict, "check", false, "exit with 1 if waltz status finds a problem with what this command shows")
	statusTimeoutFlag(cmd)
}

// skipFlag adds --skip to a command that fails if a check has no result.
func skipFlag(cmd *command) { cmd.Flags().Var(&cmd.skip, "skip", unchecked.Usage) }

// statusSubject is the share of waltz status that another status command shows in detail.
type statusSubject struct {
	log     string // its address; "" if there is none
	sources []health.Source
	parts   []string                  // such as health.PartViews
	keep    func(health.Finding) bool // nil keeps all findings of those parts
}

// withVerdict calls show, which prints the details, and judges their subject meanwhile. Both end within
// --timeout. For JSON, show puts verdict() under the key "verdict"; it must have closed its client of the
// log by then. Other output is followed by the findings.
//
// The verdict changes the exit code only with --check.
func withVerdict(ctx context.Context, cmd *invocation, s statusSubject, show func(ctx context.Context, verdict func() health.Verdict) error) error {
	var judging sync.WaitGroup
	defer judging.Wait()
	extendDefaultTimeout(cmd)
	ctx, cancel := cmd.withTimeout(ctx)
	defer cancel()
	verdict := sync.OnceValue(func() health.Verdict {
		o := health.Options{Observer: new(adminrpc.Observer), TLSFlags: sameTLS(cmd), Parts: s.parts}
		o.Sources = func() []health.Source { return s.sources }
		v, _ := judge(ctx, cmd, o, s.log) // a wrong address is for show to report
		if s.keep != nil {
			return v.Filter(s.keep)
		}
		return v
	})
	if !strings.HasPrefix(s.log, "file:") { // only one client can open a folder
		judging.Go(func() { verdict() })
	}
	out := &noticingWriter{Writer: cmd.stdout}
	cmd.stdout = out
	err := show(ctx, verdict)
	if err != nil && !out.written {
		return err
	}
	return cmp.Or(err, finishDetails(cmd, verdict()))
}

// finishDetails prints the findings unless the output is JSON, and applies --check.
func finishDetails(cmd *invocation, v health.Verdict) error {
	if !cmd.wantsJSON() {
		all := v.Findings()
		for i, f := range all {
			if strings.HasPrefix(f.Command+" ", cmd.path+" ") { // the reader has just run it
				all[i].Command = ""
			}
		}
		if _, err := io.WriteString(cmd.stdout, health.Paragraphs(all)); err != nil {
			return err
		}
	}
	if cmd.exitByVerdict {
		return v.Err()
	}
	return nil
}

// noticingWriter notices whether anything was written.
type noticingWriter struct {
	io.Writer
	written bool
}

func (w *noticingWriter) Write(p []byte) (int, error) {
	w.written = true
	return w.Writer.Write(p)
}
