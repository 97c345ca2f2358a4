package main

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/waltz-log/waltz/internal/archive/objectstore/s3"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/ops/sinkfile"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/sinks"
)

// addConsoleFlags adds the flags of the console, for waltz gateway and waltz dev.
func (flags *httpFlags) addConsoleFlags(cmd *command) {
	flags.addHealthFlags(cmd, "for the console and --report")
	cmd.Flags().StringSliceVar(&flags.httpKinds, "http-kinds", nil, "names for headers that a program has chosen itself, in the console and over HTTP: NAME=HEADER,...")
}

// healthFlags name what a verdict covers apart from the log.
type healthFlags struct {
	databases []string
	sinkFiles []string
	backups   []string
}

func (flags *healthFlags) addSourceFlags(cmd *command, purpose string) {
	f := cmd.Flags()
	f.StringArrayVar(&flags.databases, "db", nil, "database with views and reactions "+purpose+": sqlite://file, postgres://... or mysql://...; repeat it for several")
	f.StringArrayVar(&flags.sinkFiles, "sink", nil, "sink file "+purpose+"; repeat it for several")
}

func (flags *healthFlags) addHealthFlags(cmd *command, purpose string) {
	flags.addSourceFlags(cmd, purpose)
	skipFlag(cmd)
	f := cmd.Flags()
	f.StringArrayVar(&flags.backups, "backup", nil, "backup of the log to check: a folder or s3://BUCKET/PREFIX; repeat it for several")
}

// healthOptions checks the flags of [healthFlags]. It connects to nothing. The log's client must be dialled
// with the option of the observer. checkSink returns the absolute path of a sink file, or refuses it.
func (flags *healthFlags) healthOptions(cmd *invocation, checkSink func(file string) (string, error)) (health.Options, error) {
	o := health.Options{Observer: new(adminrpc.Observer), TLSFlags: sameTLS(cmd), SinkVersions: sinkfile.VersionsIn}
	o.Backups = flags.backups
	o.Skip = cmd.skip
	o.OpenBackup = s3.Open
	for _, address := range o.Backups {
		if err := checkDestination(address); err != nil {
			return o, usagef("--backup: %w", err)
		}
	}
	var sources []health.Source
	for _, addr := range flags.databases {
		if err := checkDB(addr); err != nil {
			return o, err
		}
		sources = append(sources, health.Source{DB: addr})
	}
	for _, file := range flags.sinkFiles {
		path, err := checkSink(file)
		if err != nil {
			return o, fmt.Errorf("--sink: %w", err)
		}
		sources = append(sources, health.Source{Sink: path, File: sinkfile.File{Options: sinkDefaults()}})
	}
	o.Sources = func() []health.Source { return sources }
	return o, nil
}

// checkConsoleSink returns the absolute path of a sink file that can be used.
func checkConsoleSink(file string) (string, error) { return checkSinkWith(file, readSink) }

func checkSinkWith(file string, read func(string, sinks.Options) (*sinks.Sink, error)) (string, error) {
	if err := checkSinkFile(file); err != nil {
		return "", err
	}
	if info, err := os.Stat(file); err == nil && info.IsDir() {
		return "", usagef("%s is a folder: repeat the flag for each of its sink files", file)
	}
	s, err := read(file, sinkDefaults())
	if err != nil {
		return "", err
	}
	if s.DB() == "" {
		return "", usagef("%s names no database: write target: sqlite://reports.db in it, or set WALTZ_DB", file)
	}
	return filepath.Abs(file)
}

// isPlainLog reports whether the address of a log has no place for a secret.
func isPlainLog(address string) bool {
	_, plain, err := secure.FromAddress(address)
	return err == nil && safeurl.Show(plain) == plain
}
