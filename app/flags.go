package app

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/httpserver"
	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/resume"
	"github.com/waltz-log/waltz/internal/ops/taskcmd"
	"github.com/waltz-log/waltz/internal/ops/unchecked"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

const help = `Usage: %[1]s [COMMAND] [FLAGS]

Without a command, the service serves HTTP, with the log in WALTZ_LOG and the database in WALTZ_DB.
WALTZ_SITE names that database's site, such as a region.

Commands:
  dev      serve with a log and a SQLite database in a folder; ignores WALTZ_LOG and WALTZ_DB
  plan     say what this build would do, and how to roll it back; writes nothing
  verify   check the rows, indexes, reports, idempotency keys and personal keys against the log, and store the result for waltz status
  status   say whether the log, the instances, the tables and the reactions are well; writes nothing
  history  show how a row has got its value; takes a table and its key, perhaps with --since or --at; writes nothing
  migrate  create and change the tables, as their owner
  commit   commit one transaction, to correct rows; takes a kind and its JSON
  resume   after a restore or a lossy failover: list what is held, ask, and let it continue; has its own --help
  reaction list, pause, resume, retry, discard, dead-letter or release; each has its own --help
  keys     for personal data: "missing" lists the people whose key is lost, and "adopt" lets a restored log erase
%[2]s
Examples:
  %[1]s dev
  export WALTZ_LOG=postgres://app@db/app WALTZ_DB=postgres://app@db/app
  %[1]s plan && %[1]s --listen :8080 --metrics-listen :9090
  %[1]s status --strict
  %[1]s history seats A1 --since 7d
  %[1]s history --at 2027-01-31 -- floors -1
  %[1]s reaction pause --reaction charge
  %[1]s commit booked '{"Seat":"A1","Customer":17}' --dry-run
  %[1]s keys missing
  %[1]s resume --yes && %[1]s verify

The exit code is 1 if plan refuses the build, if verify, status, history, resume or keys finds a problem, and after an error.
It is 2 after a mistake in the command line.

Flags:
`

// timeoutDefault is how long a start waits for the log.
const timeoutDefault = 30 * time.Second

// reservedFlags are the names that a program can't have. Never add one: the program's flag wins over any other.
var reservedFlags = []string{"log", "db", "dir", "listen", "metrics-listen", "output", "log-level", "timeout", "hold-reactions", "version"}

// The commands.
const (
	commandServe    = ""
	commandDev      = "dev"
	commandPlan     = "plan"
	commandVerify   = "verify"
	commandStatus   = "status"
	commandMigrate  = "migrate"
	commandCommit   = "commit"
	commandReaction = "reaction"
	commandHistory  = "history"
	commandKeys     = "keys"
	commandResume   = "resume"
)

// commandLine is what the arguments and the environment ask for.
type commandLine struct {
	builtIn  *flag.FlagSet // the variables set these, even if the program has taken the name
	set      *flag.FlagSet // for the arguments
	commands []Command

	command       string
	args          []string
	reaction      *taskcmd.Call // nil for other commands
	log, db, dir  string        // without their variables, which the options of the program override
	listen        string
	metricsListen string
	output        string
	logLevel      slog.Level
	timeout       time.Duration
	stopDelay     time.Duration
	stopMax       time.Duration
	holdReactions bool
	version       bool
	record        bool
	scratch       string
	strict        bool
	yes           bool
	skip          unchecked.Skips
	since, at     moment

	keepTimersPaused bool
	acceptNewKeys    bool
}

// newCommandLine defines the flags. own has the flags of the program.
func newCommandLine(own *flag.FlagSet, commands []Command) (*commandLine, error) {
	set := flag.NewFlagSet("", flag.ContinueOnError)
	c := &commandLine{builtIn: set, set: flag.NewFlagSet("", flag.ContinueOnError), commands: commands}
	c.set.SetOutput(io.Discard)

	set.StringVar(&c.log, "log", "", "`address` of the log: postgres://…, zk://…, waltz://… or file:///…; or set WALTZ_LOG")
	set.StringVar(&c.db, "db", "", "`address` of the database: postgres://…, mysql://… or sqlite://…; or set WALTZ_DB")
	set.StringVar(&c.dir, "dir", "", "`folder` with the log and the database of dev, which by default uses NAME-data")
	set.StringVar(&c.listen, "listen", "127.0.0.1:8080", "`address` for the routes and /readyz; or set WALTZ_LISTEN")
	set.StringVar(&c.metricsListen, "metrics-listen", "", "`address` for /metrics, /healthz and /readyz; or set WALTZ_METRICS_LISTEN")
	set.StringVar(&c.output, "output", "text", "`format` of a command's result: text or json")
	set.TextVar(&c.logLevel, "log-level", slog.LevelInfo, "`level` of the log output: debug, info, warn or error; or set WALTZ_LOG_LEVEL")
	set.DurationVar(&c.timeout, "timeout", timeoutDefault, "`time` to wait for the log at the start, and for status, such as 10s; or set WALTZ_TIMEOUT")
	set.DurationVar(&c.stopDelay, "stop-delay", httpserver.DelayDefault, "`time` to serve after SIGTERM, while /readyz fails; or set WALTZ_STOP_DELAY")
	set.DurationVar(&c.stopMax, "stop-max", 0, "`time` from a signal until requests and effects are canceled, such as 25s; or set WALTZ_STOP_MAX")
	set.BoolVar(&c.holdReactions, "hold-reactions", false, "run no reactions in this instance; or set WALTZ_HOLD_REACTIONS=true")
	set.BoolVar(&c.version, "version", false, "print the versions of the service and of Waltz")
	set.BoolVar(&c.record, "record", true, "for verify: store the result for waltz status, if the user may write")
	set.StringVar(&c.scratch, "scratch", "", "for verify: also check the tables of your own SQL, with a replay in the empty database at this `address`")
	set.BoolVar(&c.strict, "strict", false, "for status: also print the risks for production, and fail if there is one")
	set.Bool("dry-run", false, "for commit: only show the rows")

	var taken error
	own.VisitAll(func(f *flag.Flag) {
		if slices.Contains(reservedFlags, f.Name) {
			taken = errors.Join(taken, fmt.Errorf("the program defines the flag --%s, which app.Main has: remove or rename the program's flag", f.Name))
			return
		}
		c.set.Var(f.Value, f.Name, f.Usage)
	})
	set.VisitAll(func(f *flag.Flag) {
		if c.set.Lookup(f.Name) == nil {
			c.set.Var(f.Value, f.Name, f.Usage)
		}
	})

	if slices.ContainsFunc(commands, func(own Command) bool { return own.Name == "" || own.Run == nil }) {
		return c, errors.New("a command of the program is incomplete: set its Name and Run")
	}
	return c, taken
}

// variable returns the name of the environment variable for a flag.
func variable(name string) string {
	return "WALTZ_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// setting returns the value of a flag's variable. A value from a file or a secret often ends with a line break.
func setting(getenv func(string) string, name string) string {
	return strings.TrimSpace(getenv(variable(name)))
}

// parse reads the variables, and then the arguments. Flags may stand before and after the command.
func (c *commandLine) parse(args []string, getenv func(string) string) error {
	for _, name := range []string{"listen", "metrics-listen", "log-level", "timeout", "hold-reactions", "stop-delay", "stop-max"} {
		value := setting(getenv, name)
		if value != "" && c.builtIn.Set(name, value) != nil {
			return usage.Errorf("%s has the invalid value %q: see --help", variable(name), safeurl.Show(value))
		}
	}

	words, err := c.parseFlags(args)
	if len(words) > 0 {
		c.args = words[1:]
	}

	builtIn := c.ownCommand() == nil
	switch {
	case errors.Is(err, flag.ErrHelp) || c.command == "help" && builtIn:
		return flag.ErrHelp
	case err != nil:
		return usage.Errorf("%w: see --help", err)
	case builtIn && !slices.Contains([]string{commandServe, commandDev, commandPlan, commandVerify, commandStatus, commandMigrate, commandCommit, commandReaction, commandKeys, commandHistory, commandResume}, c.command):
		own := xslices.Join(c.commands, "", func(own Command) string { return own.Name + ", " })
		return usage.Errorf("unknown command %q: want %sdev, plan, verify, status, history, migrate, commit, resume, reaction or keys, or no command to serve", safeurl.Show(c.command), own)
	case builtIn && c.command == commandCommit && len(c.args) != 2:
		return usage.Errorf("commit takes a kind and its JSON: see --help")
	case builtIn && c.command == commandReaction && (c.reaction == nil || len(c.args) > 1):
		return usage.Errorf("reaction takes one command and its flags, as in reaction pause --reaction NAME: see --help")
	case builtIn && c.command == commandKeys && !slices.Contains([]string{"missing", "adopt"}, strings.Join(c.args, " ")):
		return usage.Errorf("keys takes the command missing or adopt: see --help")
	case builtIn && c.command == commandHistory && (len(c.args) == 0 || c.since.text != "" && c.at.text != ""):
		return usage.Errorf("history takes a table and its key, and may have either --since or --at: see --help")
	case builtIn && !slices.Contains([]string{commandCommit, commandKeys, commandHistory}, c.command) && c.reaction == nil && len(c.args) > 0:
		return usage.Errorf("unexpected argument %q: see --help", safeurl.Show(c.args[0]))
	case c.output != "text" && c.output != "json":
		return usage.Errorf("--output %q: want text or json", safeurl.Show(c.output))
	case c.timeout <= 0:
		return usage.Errorf("--timeout %v: want more than 0", c.timeout)
	case c.stopDelay < 0 || c.stopMax < 0:
		return usage.Errorf("--stop-delay %v and --stop-max %v: want 0 or more", c.stopDelay, c.stopMax)
	}

	// Otherwise "migrate --dry-run" would migrate.
	for name, command := range map[string]string{"record": commandVerify, "scratch": commandVerify, "strict": commandStatus, "dry-run": commandCommit} {
		if c.givenBuiltIn(name) && (!builtIn || c.command != command) {
			return usage.Errorf("--%s is only for the built-in command %s: see --help", name, command)
		}
	}
	return nil
}

// givenBuiltIn reports whether a flag of Waltz was set. If the program has taken its name, only its variable sets it.
func (c *commandLine) givenBuiltIn(name string) (is bool) {
	note := func(f *flag.Flag) { is = is || f.Name == name && f.Value == c.builtIn.Lookup(name).Value }
	c.builtIn.Visit(note)
	c.set.Visit(note)
	return is
}

// parseFlags returns the arguments that are no flags. After the command, "--" ends the flags.
func (c *commandLine) parseFlags(args []string) (words []string, _ error) {
	for {
		if err := c.set.Parse(args); err != nil || c.set.NArg() == 0 {
			return words, err
		}

		rest := c.set.Args()
		if used := len(args) - len(rest); len(words) > 0 && used > 0 && args[used-1] == "--" {
			return append(words, rest...), nil
		}
		words = append(words, rest[0])
		args = rest[1:]
		c.command = words[0]
		if len(words) == 2 && c.command == commandReaction && c.ownCommand() == nil {
			c.bindReaction(words[1])
		}
		if len(words) == 1 && c.ownCommand() == nil {
			c.bindCommand()
		}
	}
}

// bindCommand adds the flags that only the built-in command has.
func (c *commandLine) bindCommand() {
	switch c.command {
	case commandHistory:
		c.bindHistory()
	case commandResume:
		c.bindResume()
	case commandVerify, commandStatus:
		c.bindSkip()
	}
}

// ownCommand returns the program's command that the arguments name, or nil.
func (c *commandLine) ownCommand() *Command {
	for _, own := range c.commands {
		if own.Name == c.command {
			return &own
		}
	}
	return nil
}

// given reports whether the command line or a variable has set a flag.
func (c *commandLine) given(name string) (is bool) {
	note := func(f *flag.Flag) { is = is || f.Name == name }
	c.builtIn.Visit(note)
	c.set.Visit(note)
	return is
}

func (c *commandLine) printHelp(out io.Writer, program string) {
	var commands strings.Builder
	for _, own := range c.commands {
		fmt.Fprintf(&commands, "  %-8s %s\n", own.Name, own.Usage)
	}
	if c.reaction != nil {
		fmt.Fprint(out, c.reaction.Long, "\n\n")
	}
	if c.command == commandResume && c.ownCommand() == nil {
		fmt.Fprint(out, resume.Help, "\n\n")
	}
	fmt.Fprintf(out, help, program, &commands)

	c.set.VisitAll(func(f *flag.Flag) {
		value, text := flag.UnquoteUsage(f)
		if value != "" && f.DefValue != "" {
			text += " (default " + safeurl.Show(f.DefValue) + ")"
		}
		fmt.Fprintf(out, "  --%-23s %s\n", f.Name+" "+strings.ToUpper(value), text)
	})
}
