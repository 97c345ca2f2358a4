package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/sinks"
)

// WALTZ_LOG and WALTZ_DB stand in for --log and --db where a command would otherwise lack an address.
// So they never redirect a command line that works without them:
//
//   - They fill a required flag, and a flag that was given to [fromVariables].
//   - They fill an optional --log only if WALTZ_DB has filled --db.
//   - They are the defaults of a sink file: see [sinkDefaults].
//   - Benchmarks ignore them, because they write a lot.
//
// A command with --config reads every flag from a variable, before all this. So for waltz sink run, a
// variable and a sink file must agree: see [checkVariable].

const (
	wantsVariable = "waltz_wants_variable" // annotation of a flag that its variable fills
	hasVariable   = "waltz_has_variable"   // annotation of a flag that its variable has filled
)

// fromVariables makes optional flags take their values from WALTZ_LOG and WALTZ_DB.
func fromVariables(cmd *command, flags ...string) {
	for _, name := range flags {
		annotate(cmd.Flags(), name, wantsVariable)
	}
}

func annotate(flags *pflag.FlagSet, name, key string) {
	_ = flags.SetAnnotation(name, key, []string{"true"}) // the flag exists
}

func annotated(f *flag, key string) bool { return f != nil && f.Annotations[key] != nil }

// takesVariable reports whether a flag that the command line leaves out is always taken from its variable.
func takesVariable(cmd *invocation, name string) bool {
	if !slices.Contains(config.Addresses(), name) || strings.HasPrefix(cmd.path, "waltz bench ") {
		return false
	}
	f := cmd.flagSet.Lookup(name)
	return annotated(f, needed) || annotated(f, wantsVariable)
}

// loadAddresses fills --db and --log from their variables, and makes the paths of SQLite files absolute.
func loadAddresses(cmd *invocation) error {
	if takesVariable(cmd, "db") {
		if err := loadAddress(cmd, "db"); err != nil {
			return err
		}
	}
	db := cmd.flagSet.Lookup("db")
	if takesVariable(cmd, "log") || annotated(db, hasVariable) {
		if err := loadAddress(cmd, "log"); err != nil {
			return err
		}
	}
	if db == nil || config.Printing(cmd.flagSet) {
		return nil
	}
	return makeAbsolute(db)
}

// loadAddress fills a flag from its variable, unless it is on the command line. An empty flag wins, too:
// it may come from an unset variable of a script.
func loadAddress(cmd *invocation, name string) error {
	f := cmd.flagSet.Lookup(name)
	if f == nil || f.Changed {
		return nil
	}
	if err := config.LoadVariables(cmd.flagSet, name); err != nil {
		return usagef("%w", err)
	}
	if f.Changed {
		annotate(cmd.flagSet, name, hasVariable)
		announceVariable(cmd, name, f.Value.String())
	}
	return nil
}

// announceVariable says where a command acts that deletes something, or gives something up for good.
func announceVariable(cmd *invocation, name, address string) {
	destructive := []string{"drop", "discard", "dead-letter", "fence", "retire", "force-recover", "retention", "remove", "forget-server", "rebuild-metadata"}
	if slices.Contains(destructive, cmd.name) || cmd.given("replace") || cmd.given("force") {
		fmt.Fprintf(cmd.stderr, "using %s, from %s\n", safeurl.Show(address), config.Variable(name))
	}
}

// explainVariable names the variable in an error about a flag that the variable has filled.
func explainVariable(flags *pflag.FlagSet, err error) error {
	for _, name := range config.Addresses() {
		if err != nil && annotated(flags.Lookup(name), hasVariable) && strings.HasPrefix(err.Error(), "--"+name+":") {
			return &rewordedError{config.Variable(name) + strings.TrimPrefix(err.Error(), "--"+name), err}
		}
	}
	return err
}

// makeAbsolute rewrites relative SQLite addresses in a flag, so that commands in messages work in any folder.
// It leaves wrong ones to the command, which reports them.
func makeAbsolute(f *flag) error {
	list, isList := f.Value.(pflag.SliceValue)
	if !isList {
		address, _ := sqlite.Absolute(f.Value.String(), ".")
		return f.Value.Set(address)
	}
	all := list.GetSlice()
	for i := range all {
		all[i], _ = sqlite.Absolute(all[i], ".")
	}
	return list.Replace(all)
}

// sinkDefaults returns the options that give a sink file the addresses that it lacks.
func sinkDefaults() sinks.Options {
	return sinks.Options{DefaultLog: os.Getenv(config.Variable("log")), DefaultDB: os.Getenv(config.Variable("db"))}
}

// sinkDefault returns the variable of a flag that a command has, and that its command line leaves out.
func sinkDefault(cmd *invocation, name string) string {
	if f := cmd.flagSet.Lookup(name); f == nil || f.Changed {
		return ""
	}
	return os.Getenv(config.Variable(name))
}

// announceSinkVariables calls [announceVariable] for the addresses that a sink file leaves to their variables.
func announceSinkVariables(cmd *invocation, s *sinks.Sink) {
	log, db := s.Written()
	for _, a := range []struct{ name, written, used string }{{"log", log, s.Log()}, {"db", db, s.DB()}} {
		variable, _ := sqlite.Absolute(sinkDefault(cmd, a.name), ".")
		if a.written == "" && variable != "" && variable == a.used {
			announceVariable(cmd, a.name, a.used)
		}
	}
}

// checkVariable refuses a sink file if the variable of a flag has another address than the file.
// Either address may be "".
func checkVariable(file string, s *sinks.Sink, flag, variable string) error {
	log, db := s.Written()
	written := map[string]string{"log": log, "db": db, "postgres": s.WrittenPostgres()}[flag]
	variable, _ = sqlite.Absolute(variable, ".") // other addresses stay as they are
	if written == "" || variable == "" || written == variable {
		return nil
	}
	other := safeurl.Show(variable)
	if other == safeurl.Show(written) {
		other += " with another user, password or parameter"
	}
	return usagef("%s names %s, but %s names %s: unset %[3]s; only if the sink belongs there, remove the address from the file instead", file, safeurl.Show(written), config.Variable(flag), other)
}

// checkFilledFlags calls [checkVariable] for those of some flags that their variables have filled.
func checkFilledFlags(cmd *invocation, file string, s *sinks.Sink, flags ...string) (err error) {
	for _, name := range flags {
		if config.FromVariable(cmd.flagSet.Lookup(name)) {
			err = errors.Join(err, checkVariable(file, s, name, os.Getenv(config.Variable(name))))
		}
	}
	return err
}
