// Package config gives the flags of a command their values: from the command line, from the
// environment, and from a YAML file, in this order. Every flag is a key of the file and an
// environment variable by itself, with the same name and the same rules. --listen is the key
// listen and the variable WALTZ_LISTEN.
//
// # Variables that nobody knows
//
// An unknown key in a file is a mistake. An unknown variable that begins with WALTZ_ is not,
// since the environment belongs to others as well. For a service called waltz, Kubernetes sets
// WALTZ_PORT, WALTZ_SERVICE_HOST and more in every container. So only a variable that looks like
// a mistyped setting is reported, and only as a warning.
package config

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

const (
	fileFlag  = "config"
	printFlag = "print-config"
	prefix    = "WALTZ_"
)

// AddFlags adds --config and --print-config to the flags of a command.
func AddFlags(flags *pflag.FlagSet) {
	flags.String(fileFlag, "", "YAML file with values for the other flags; each is also an environment variable, such as "+prefix+"LOG_LEVEL")
	flags.Bool(printFlag, false, "print the effective values as a file for --config, and exit")
}

// Wanted reports whether a command has the flags of AddFlags.
func Wanted(flags *pflag.FlagSet) bool { return flags.Lookup(fileFlag) != nil }

// Printing reports whether the command is only to print its configuration.
func Printing(flags *pflag.FlagSet) bool {
	print, err := flags.GetBool(printFlag)
	return err == nil && print
}

// Variable returns the name of the environment variable for a flag.
func Variable(flag string) string {
	return prefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// Addresses returns the flags whose variables are meant for all commands.
func Addresses() []string { return []string{"log", "db"} }

// Settings knows where the values of a command's flags come from. Use Load to make one.
type Settings struct {
	flags *pflag.FlagSet
	from  map[string]source // by flag; those on the command line are not in it
}

// source is where a value comes from.
type source struct {
	place   string // file:line:column, or the name of a variable
	written string // in the file, with references instead of their values
}

// Load sets the flags that the command line leaves out. Its error lists all mistakes, each with
// its place.
func Load(flags *pflag.FlagSet) (*Settings, error) {
	s := &Settings{flags: flags, from: map[string]source{}}
	wrong := s.loadVariables(append(s.keys(), fileFlag))
	if file := flags.Lookup(fileFlag).Value.String(); file != "" {
		wrong = append(wrong, s.loadFile(file)...)
	}
	return s, errors.Join(wrong...)
}

// LoadVariables sets only some flags, and only from the environment.
func LoadVariables(flags *pflag.FlagSet, names ...string) error {
	s := &Settings{flags: flags, from: map[string]source{}}
	return errors.Join(s.loadVariables(names)...)
}

// loadVariables sets flags from the environment. An empty variable counts as not set.
func (s *Settings) loadVariables(names []string) (wrong []error) {
	for _, name := range names {
		f, text := s.flags.Lookup(name), os.Getenv(Variable(name))
		if f == nil || f.Changed || text == "" || f.Annotations[noVariable] != nil {
			continue
		}
		if err := f.Value.Set(text); err != nil {
			wrong = append(wrong, fmt.Errorf("%s %s", Variable(name), Wrong(f, text, err)))
			continue
		}
		f.Changed = true
		s.from[name] = source{place: Variable(name)}
		_ = s.flags.SetAnnotation(name, fromVariable, []string{"true"}) // the flag exists
	}
	return wrong
}

// noVariable is the annotation of [IgnoreVariable].
const noVariable = "waltz_no_variable"

// IgnoreVariable keeps the environment from setting a flag, because its variable is meant for other commands.
func IgnoreVariable(flags *pflag.FlagSet, name string) {
	_ = flags.SetAnnotation(name, noVariable, []string{"true"}) // the flag exists
}

// fromVariable is the annotation of a flag whose value comes from the environment.
const fromVariable = "waltz_from_variable"

// FromVariable reports whether the value of a flag comes from the environment. f may be nil.
func FromVariable(f *pflag.Flag) bool { return f != nil && f.Annotations[fromVariable] != nil }

// Stored reports whether the value of a flag comes from the environment or from the file.
func (s *Settings) Stored(flag string) bool { return s.from[flag].place != "" }

// keys returns the names of all flags that are settings.
func (s *Settings) keys() (keys []string) {
	s.flags.VisitAll(func(f *pflag.Flag) {
		if f.Name != fileFlag && f.Name != printFlag && f.Name != "help" {
			keys = append(keys, f.Name)
		}
	})
	return keys
}

// Mistyped returns a sentence for each environment variable that is probably meant for this
// command and has a name that it does not know.
func (s *Settings) Mistyped() (all []string) {
	known := xslices.Map(append(s.keys(), fileFlag), func(key string) string { return strings.TrimPrefix(Variable(key), prefix) })
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(name, prefix) || s.flags.Lookup(strings.ToLower(strings.ReplaceAll(name[len(prefix):], "_", "-"))) != nil {
			continue
		}
		if slices.Contains(Addresses(), strings.ToLower(name[len(prefix):])) {
			continue
		}
		if near := mistake.Nearest(name[len(prefix):], known); near != "" {
			all = append(all, fmt.Sprintf("the environment variable %s is not used: did you mean %s%s?", name, prefix, near))
		}
	}
	return all
}

// Explain adds the place of a value to an error that begins with its flag, such as
// "--metadata: ...", if the value is from the environment or from a file. s may be nil.
func (s *Settings) Explain(err error) error {
	if err == nil || s == nil {
		return err
	}
	flag, is := strings.CutPrefix(err.Error(), "--")
	if end := strings.IndexAny(flag, " :"); is && end > 0 {
		if from, known := s.from[flag[:end]]; known {
			return fmt.Errorf("%s: %w", from.place, err)
		}
	}
	return err
}

// Wrong says what is wrong with the value of a flag, without a password that may be in it. err is
// the error of its method Set.
func Wrong(f *pflag.Flag, value string, err error) string {
	shown := strconv.Quote(safeurl.Show(value))
	if unfit, is := errors.AsType[*unfitError](err); is {
		return shown + ": " + unfit.Error()
	}
	switch kind := f.Value.Type(); kind {
	case "bool":
		return shown + ": want true or false"
	case "duration":
		return shown + ": want a time with its unit, such as 10s or 5m"
	case "int", "int32", "int64", "uint64":
		return shown + ": want a whole number"
	case "int32Slice":
		return shown + ": want whole numbers, such as 1,2"
	default:
		return shown + ": can't be read as " + kind
	}
}

// Check makes a flag refuse values for which check returns an error. The error says what is
// wanted, and does not repeat the value.
func Check(f *pflag.Flag, check func(value string) error) { f.Value = &checked{f.Value, check} }

type checked struct {
	pflag.Value
	check func(string) error
}

type unfitError struct{ error }

// Set implements pflag.Value.
func (c *checked) Set(value string) error {
	if err := c.check(value); err != nil {
		return &unfitError{err}
	}
	return c.Value.Set(value)
}
