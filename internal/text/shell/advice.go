package shell

import (
	"cmp"
	"log/slog"
	"os"
	"regexp"
	"strings"

	"github.com/waltz-log/waltz/internal/text/safeurl"
)

// Flag returns a space and a flag with its value, or "" without a value.
func Flag(name, value string) string {
	if value == "" {
		return ""
	}
	return " --" + name + " " + Quote(value)
}

// AddressFlag is like [Flag], for an address that may have a secret: see [AddressWord].
func AddressFlag(name, address string) string {
	if address == "" || safeurl.Show(address) == address {
		return Flag(name, address)
	}
	unset := "{SAME_" + strings.ToUpper(name) + ":?set it to the address}" // the shell stops with this text

	own := "WALTZ_" + strings.ToUpper(name) // it comes last, so it wins over other variables
	return " --" + name + " " + AddressWord(unset, address, append(os.Environ(), own+"="+os.Getenv(own)))
}

// withoutSecret matches an address that has only a user, and parameters that are known to be public.
var withoutSecret = regexp.MustCompile(`^\w+://([\w.-]+@)?[\w.:,/-]*([?&](sslmode|search_path|log-schema|partitions)=[\w-]+)*$`)

// AddressWord returns a word for an address that may have a secret. If it can, the word works in a shell with the
// variables of environ. Otherwise it is the variable name, which the reader has to set.
func AddressWord(name, address string, environ []string) string {
	found := ""
	for _, entry := range environ {
		if key, value, _ := strings.Cut(entry, "="); strings.TrimSpace(value) == address && found != "WALTZ_"+name {
			found = key
		}
	}

	if found == "" && environ != nil && withoutSecret.MatchString(address) {
		return Quote(address)
	}
	return `"$` + cmp.Or(found, name) + `"`
}

// Advice completes the commands that messages advise. A library only names a command, such as "waltz dead list",
// because only the program knows what else the reader would have to type.
type Advice struct {
	File              string // of a sink
	DB, Log, Postgres string // flags, each after a space
	SinkDB, SinkLog   string // likewise, for commands with File, which may have addresses of its own
	PartitionSet      string // likewise, for the commands that apply a log
	Program           string // stands for "waltz" in resume and the commands for reactions, if it is set
}

// mention matches a command. Messages also speak about the status, so that needs a verb.
var mention = regexp.MustCompile(`waltz (sink|source|dead|reaction|service|migrate|log) [a-z-]+|waltz resume\b|(run|see) waltz status`)

// settled matches what follows a command that needs nothing more.
var settled = regexp.MustCompile(`^( --help| needs --| '?/| \S+\.ya?ml|[^;,\n]* --(db|log) )`)

// Complete returns a message whose commands can be pasted.
func (a *Advice) Complete(text string) string {
	var out strings.Builder
	for at := mention.FindStringIndex(text); at != nil; at = mention.FindStringIndex(text) {
		out.WriteString(text[:at[0]])
		command := text[at[0]:at[1]]
		text = text[at[1]:]

		_, name, _ := strings.Cut(command, "waltz ")
		if inProgram := strings.HasPrefix(name, "reaction ") || name == "resume"; a.Program != "" && inProgram {
			command = Quote(a.Program) + " " + name
		}
		out.WriteString(command)
		if !settled.MatchString(text) && !strings.HasSuffix(out.String(), "stop "+command) {
			out.WriteString(a.arguments(name))
		}
	}
	return out.String() + text
}

// arguments returns what follows a command. Those that delete get nothing, because a message may be about another sink.
func (a *Advice) arguments(name string) string {
	switch name {
	case "dead list", "dead retry", "migrate up", "migrate grants":
		return a.DB
	case "log promote", "log unseal":
		return a.Log
	case "status", "resume", "service status", "service fence", "service verify",
		"reaction list", "reaction retry", "reaction discard", "reaction release", "reaction resume":
		return a.DB + a.Log
	}
	if a.File == "" {
		return ""
	}

	file := " " + Quote(a.File)
	switch name {
	case "sink run", "sink rebuild":
		return file + a.SinkDB + a.SinkLog + a.Postgres + a.PartitionSet
	case "sink verify", "sink plan", "sink lint":
		return file + a.SinkDB + a.SinkLog + a.Postgres
	case "sink status":
		return file + a.SinkDB + a.SinkLog
	case "sink promote", "sink resume":
		return file + a.SinkDB
	case "source status", "source check":
		return file + a.Postgres
	}
	return ""
}

// quotedVariable matches a flag with a variable. slog would escape its quotes, and a URL is one word without them.
var quotedVariable = regexp.MustCompile(`( --[a-z-]+ )"(\$[^"]+)"`)

// InLogOutput returns a function for [slog.HandlerOptions.ReplaceAttr] that completes commands.
func InLogOutput(complete func(string) string) func([]string, slog.Attr) slog.Attr {
	return func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.MessageKey || a.Key == "command" || a.Key == "error" {
			return slog.String(a.Key, quotedVariable.ReplaceAllString(complete(a.Value.String()), "$1$2"))
		}
		return a
	}
}
