package app

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/quiet"
	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/schemes"
	"github.com/waltz-log/waltz/internal/text/shell"
	"github.com/waltz-log/waltz/internal/text/terminal"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// program is one call of [MainWith].
type program struct {
	define   func() (Definition, error)
	commands []Command
	flags    *flag.FlagSet

	options service.Options
	routes  func(*service.Service, *http.ServeMux)
	events  []service.Event

	getenv         func(string) string
	stdout, stderr io.Writer
	disk           vfs.FS // of a log in a folder; nil means that of the operating system

	name      string // as it was called
	dbAddress string // "" if only the options have the database
	advice    shell.Advice
	line      *commandLine
	logger    *slog.Logger // for the program's own lines; the service's may be quieter
	folder    *folderLog
	database  schemes.Served
}

// main runs a command line, and returns the exit code.
func (p *program) main(ctx context.Context, args []string) int {
	p.name = args[0]
	err := p.run(ctx, args[1:])
	switch {
	case err == nil:
		return 0
	case errors.Is(err, flag.ErrHelp):
		p.line.printHelp(p.stdout, args[0])
		return 0
	case errors.Is(err, errNoAddress) && p.line.command == commandServe:
		err = fmt.Errorf("%w\nto try the service on this machine: %s dev", err, args[0])
	case errors.Is(err, errNoAddress) && len(p.line.args) > 0:
		err = fmt.Errorf("%w\nfor the data of dev, add --dir %s", err, p.devFolder())
	case errors.Is(err, errNoAddress):
		err = fmt.Errorf("%w\nfor the data of dev: %s %s --dir %s", err, args[0], p.line.command, p.devFolder())
	}
	message := fmt.Appendf(nil, "%s: %s\n", filepath.Base(args[0]), p.advice.Complete(err.Error()))
	_, _ = p.stderr.Write(terminal.Escape(message))
	if usage.Is(err) || errors.Is(err, waltz.ErrAddress) {
		return 2
	}
	return 1
}

func (p *program) run(ctx context.Context, args []string) (err error) {
	p.line, err = newCommandLine(p.flags, p.commands)
	if err != nil {
		return err
	}
	if err := p.line.parse(args, p.getenv); err != nil {
		return err
	}

	defined, err := p.define()
	if err != nil {
		return err
	}
	p.options = defined.Options
	p.routes = defined.Routes
	p.events = defined.Events

	if p.line.version {
		return p.print(versionOf(p.options))
	}
	if own := p.line.ownCommand(); own != nil {
		return own.Run(ctx, &Call{Args: p.line.args, program: p})
	}

	if err := p.configure(); err != nil {
		return err
	}
	if p.line.command == commandServe || p.line.command == commandDev {
		return p.serve(ctx)
	}
	if p.line.command == commandStatus { // an unreachable log is a finding
		return p.status(ctx)
	}
	if err := p.checkLog(ctx); err != nil {
		return err
	}

	o := p.options // for the commands that must not change the settings of a folder's log
	o.Log = withoutStoredSettings(o.Log)
	switch p.line.command {
	case commandPlan:
		return p.plan(ctx, o)
	case commandVerify:
		return p.verify(ctx, o)
	case commandHistory:
		return p.history(ctx, o)
	case commandCommit:
		return p.commit(ctx, o)
	case commandReaction:
		return p.operateReactions(ctx)
	case commandResume:
		return p.resume(ctx, o)
	case commandKeys:
		return p.operateKeys(ctx, o)
	}
	return p.migrate(ctx)
}

// checkLog returns an error if the log does not answer in time, or is gone.
func (p *program) checkLog(ctx context.Context) error {
	if err := reachLog(ctx, p.options, p.line.timeout); err != nil {
		return err
	}
	return checkDatabaseLog(ctx, p.options, p.events, p.line.timeout)
}

func (p *program) devFolder() string { return cmp.Or(p.line.dir, p.options.Name+"-data") }

// configure completes the options. An address comes from the first of these: its flag, the folder of dev, the
// options of the program, its variable.
func (p *program) configure() (err error) {
	o := p.options
	if o.Name == "" {
		return errors.New("the service has no name: set Options.Name")
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.NewTextHandler(p.stderr, &slog.HandlerOptions{Level: p.line.logLevel, ReplaceAttr: shell.InLogOutput(p.advice.Complete)}))
	}
	o.HoldReactions = o.HoldReactions || p.line.holdReactions
	if p.line.stopMax > 0 {
		o.StopMax = p.line.stopMax
	}
	if o.Database == nil {
		p.dbAddress = setting(p.getenv, "db")
	}
	zeros := strings.Repeat("0", 64)
	if p.line.command == commandDev || p.line.dir != "" {
		dir, err := filepath.Abs(p.devFolder())
		if err != nil {
			return err
		}
		o.Log = folderAddress(filepath.Join(dir, "log"))
		o.Database = sqlite.At(filepath.Join(dir, o.Name+".db"))
		p.dbAddress = "sqlite" + strings.TrimPrefix(folderAddress(filepath.Join(dir, o.Name+".db")), "file")

		// dev ignores other keys, as it ignores the other addresses: its erasures would be real there.
		otherKeys := o.KeysDatabase != nil || setting(p.getenv, "keys-db") != ""
		if cmp.Or(p.line.log, o.Log) == o.Log && (!otherKeys || p.line.command == commandDev) {
			o.KeysDatabase = sqlite.At(filepath.Join(dir, "keys", "keys.db"))
			o.KeysSecret = cmp.Or(o.KeysSecret, setting(p.getenv, "keys-secret"), zeros)
		}
	}
	o.Log = cmp.Or(p.line.log, o.Log)
	if p.line.db != "" {
		p.dbAddress = p.line.db
		o.Database, err = databaseAt(p.line.db)
		if err != nil {
			return usage.Errorf("--db: %w", err)
		}
	}
	p.dbAddress, _ = sqlite.Absolute(p.dbAddress, ".") // other addresses stay as they are
	if o.Log != "" || o.Database != nil {              // otherwise commands find both in their variables
		p.advice.DB = shell.AddressFlag("db", p.dbAddress)
		p.advice.Log = shell.AddressFlag("log", cmp.Or(o.Log, setting(p.getenv, "log")))
	}
	if !slices.ContainsFunc(p.commands, func(own Command) bool { return own.Name == commandReaction || own.Name == commandResume }) {
		p.advice.Program = p.name
	}

	inFolder := sharedFolder()
	inDatabase := pglog.Options{Opened: p.database.Opened}
	inDatabase.Guest = p.line.command != commandServe && p.line.command != commandDev
	appends := p.line.command == commandCommit || p.line.command == commandResume
	commits := appends && p.line.ownCommand() == nil || p.line.reaction != nil
	judges := slices.Contains([]string{commandStatus, commandKeys, commandHistory}, p.line.command) && p.line.ownCommand() == nil
	if p.line.command == commandPlan || p.line.command == commandVerify || judges || commits {
		inFolder = schemes.ExistingFolder()
		inDatabase.Existing = true
		inDatabase.ReadOnly = !commits || p.line.reaction != nil && p.line.reaction.ReadOnly
	}
	p.folder = newFolderLog()
	inFolder.Opened = p.folder.opened
	inFolder.FS = p.disk
	p.logger = o.Logger
	// A person at a terminal needs warnings, and the progress of a command.
	if p.options.Logger == nil && p.line.command != commandServe && !p.line.given("log-level") {
		inFolder.Logger = quiet.Logger(o.Logger)
		if p.line.command == commandDev || commits {
			o.Logger = inFolder.Logger
		}
	}
	p.options, err = complete(o, p.getenv, inFolder, inDatabase)
	if err != nil {
		return err
	}

	// Commands may work on the data of dev, but nothing else may be sealed with its secret.
	isForDev := p.line.command == commandDev || p.line.dir != "" && p.line.command != commandServe
	if p.hasKeys() && strings.HasPrefix(p.options.KeysSecret, zeros) && !isForDev {
		return usage.Errorf("the master secret of personal data is all zeros, which is only for dev: make one with openssl rand -hex 32, and set WALTZ_KEYS_SECRET to it; "+
			"if there is data already, first run the command migrate with WALTZ_KEYS_SECRET=NEW,%s", zeros)
	}
	return nil
}
