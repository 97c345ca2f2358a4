package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/cmd/waltz/internal/sinkfolder"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/gateway/reports"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/ops/sinkfile"
	"github.com/waltz-log/waltz/internal/text/fileurl"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// devSinks is the part of waltz dev that runs --run-sinks. It is nil without that flag.
type devSinks struct {
	cmd    *invocation
	folder *sinkfolder.Folder

	// These are set by start.
	client *waltz.Client
	dir    string   // of the log
	addr   net.Addr // where it listens
}

// openDevSinks checks the path of --run-sinks.
func (flags *devFlags) openDevSinks(cmd *invocation) (*devSinks, error) {
	o := sinkfolder.Options{Path: flags.runSinks, Messages: cmd.stderr}
	if o.Path == "" {
		return nil, nil
	}
	if err := checkSinkFile(o.Path); err != nil {
		return nil, err
	}
	var err error
	o.Sink.Logger = cmd.logger
	if all := flags.databases; len(all) == 1 {
		if err := checkDB(all[0]); err != nil {
			return nil, err
		}
		o.Sink.DefaultDB = all[0]
	}
	d := &devSinks{cmd: cmd}
	o.Check = d.check
	o.Connect = d.connect
	if d.folder, err = sinkfolder.Open(o); err != nil {
		return nil, fmt.Errorf("--run-sinks: %w", err)
	}
	return d, nil
}

// start runs the sinks on the log of this process, until stop is called.
func (d *devSinks) start(ctx context.Context, w *embedded.Waltz, dir string, web *httpProcess) (stop func() error, err error) {
	if d == nil {
		return func() error { return nil }, nil
	}
	d.dir = dir
	d.addr = w.Addr()
	if d.client, err = dialInside(ctx, d.cmd, w); err != nil {
		return nil, fmt.Errorf("--run-sinks: %w", err)
	}
	stopSinks := d.folder.Start(ctx, web.setSinks)
	return func() error {
		stopSinks()
		return d.client.Close()
	}, nil
}

// showIn adds the files of the folder to what a verdict covers.
func (d *devSinks) showIn(o *health.Options) {
	if d == nil {
		return
	}
	named := o.Sources()
	o.Sources = func() []health.Source {
		all := slices.Clone(named)
		for _, f := range d.folder.Files() {
			path, _ := filepath.Abs(f.Path) // it fails only without a working folder
			source := health.Source{Sink: cmp.Or(path, f.Path), File: sinkfile.File{Loaded: f.Sink}, Building: f.Building}
			if f.Problem != nil { // its text may quote the file
				source.Problem = "The file can't be run as it is saved. The output of waltz dev says why."
			}
			all = slices.DeleteFunc(all, func(s health.Source) bool { return s.Sink == source.Sink })
			all = append(all, source)
		}
		return all
	}
}

// setSinks lets --report serve the sinks of the folder.
func (p *httpProcess) setSinks(all []*sinks.Sink) {
	if p == nil {
		return
	}
	served := xslices.Map(all, func(s *sinks.Sink) reports.Sink { return s })
	p.reports.SetSinks(served)
}

// check refuses a file for another log. Its tables may be those of production, and a save would replace them.
func (d *devSinks) check(s *sinks.Sink) error {
	switch {
	case s.DB() == "":
		return sinks.ErrNoDatabase
	case d.reads(s) || s.OwnsCapture() && strings.HasPrefix(s.Log(), "file:"):
		return checkFilledFlags(d.cmd, "the file", s, "db")
	}
	return fmt.Errorf("it names the log %s, and this is waltz://%s: remove source.log from the file, or run it with waltz sink run", safeurl.Show(s.Log()), d.addr)
}

// reads reports whether a file names the log of this process, or none.
func (d *devSinks) reads(s *sinks.Sink) bool {
	u, err := safeurl.Parse(s.Log())
	switch {
	case err != nil:
		return false
	case u.Scheme == "file":
		named, err1 := os.Stat(fileurl.Path(u))
		own, err2 := os.Stat(d.dir)
		return errors.Join(err1, err2) == nil && os.SameFile(named, own)
	case u.Scheme == "waltz":
		return reaches(u.Host, d.addr.String())
	}
	return s.Log() == ""
}

// reaches reports whether an address that somebody has written is that of a listener.
func reaches(written, listener string) bool {
	to, err1 := netip.ParseAddrPort(strings.Replace(written, "localhost:", "127.0.0.1:", 1))
	at, err2 := netip.ParseAddrPort(listener)
	if errors.Join(err1, err2) != nil || to.Port() != at.Port() {
		return false
	}
	return to.Addr() == at.Addr() || to.Addr().IsLoopback() && at.Addr().IsUnspecified()
}

func (d *devSinks) connect(ctx context.Context, s *sinks.Sink) (*waltz.Client, func() error, error) {
	if d.reads(s) {
		return d.client, func() error { return nil }, nil
	}
	c, err := dialToRun(ctx, d.cmd, s) // it captures into a folder of its own
	if err != nil {
		return nil, nil, err
	}
	return c, c.Close, nil
}
