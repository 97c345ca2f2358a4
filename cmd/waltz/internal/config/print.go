package config

import (
	"bufio"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
)

// Print writes the values that count as a file that works. Defaults are comments, so that a file
// that was printed once does not keep the defaults of that day. command is the command's name.
func (s *Settings) Print(out io.Writer, command string) error {
	w := bufio.NewWriter(out)
	fmt.Fprintf(w, "# The configuration of %s, for --%s FILE. Lines that begin with # and a key\n", command, fileFlag)
	fmt.Fprintf(w, "# show defaults. A key is also a flag, and a variable such as %sLOG_LEVEL.\n", prefix)
	fmt.Fprintf(w, "# A flag comes before a variable, and a variable before this file.\n")
	for _, key := range s.keys() {
		f := s.flags.Lookup(key)
		fmt.Fprintf(w, "\n# %s\n", f.Usage)
		if !f.Changed {
			fmt.Fprintln(w, strings.TrimRight("#"+key+": "+yamlOf(f), " "))
			continue
		}
		text, note := s.shown(f)
		fmt.Fprintf(w, "%s: %s # %s\n", key, text, note)
	}
	return w.Flush()
}

// shown returns the value of a flag in YAML, and a note about it. Instead of a value that may
// hold a password, it returns a reference to one.
func (s *Settings) shown(f *pflag.Flag) (text, note string) {
	from := s.from[f.Name]
	if from.written != "" && from.written != yamlfile.WithoutReferences(from.written) && !secret(f, yamlfile.WithoutReferences(from.written)) {
		return quoted(from.written), "from " + from.place
	}
	reference := fmt.Sprintf("${env:%s}", Variable(f.Name))
	hidden := secret(f, f.Value.String()) || slices.ContainsFunc(valuesOf(f), func(one string) bool { return secret(f, one) })
	switch {
	case hidden && from.place != Variable(f.Name):
		return reference, "not shown, as it may hold a password: set " + Variable(f.Name)
	case hidden:
		return reference, "not shown, as it may hold a password"
	case from.place != "":
		return yamlOf(f), "from " + from.place
	}
	return yamlOf(f), "from the command line"
}

// secret reports whether a value may hold a password. Only addresses do.
func secret(f *pflag.Flag, value string) bool {
	if !strings.Contains(f.Usage+value, "://") {
		return false
	}
	if _, rest, err := secure.FromAddress(value); err == nil {
		value = rest
	}
	if u, err := safeurl.Parse(value); err == nil && u.User != nil && u.RawQuery == "" {
		if password, _ := u.User.Password(); password == "" {
			return false
		}
	}
	return safeurl.Show(value) != value
}

func yamlOf(f *pflag.Flag) string {
	if list, is := f.Value.(pflag.SliceValue); is {
		all := xslices.Map(list.GetSlice(), quoted)
		return "[" + strings.Join(all, ", ") + "]"
	}
	if f.Value.Type() != "string" {
		return f.Value.String()
	}
	if f.Value.String() == "" && !f.Changed {
		return ""
	}
	return quoted(f.Value.String())
}

// unquoted matches texts that YAML reads as they are.
var unquoted = regexp.MustCompile(`^[a-zA-Z/][\w./=?&@+-]*(:[\w./=?&@+-]+)*$|^[\d.]+:\d+$`)

// quoted returns a text in YAML, with quotes if it needs them.
func quoted(text string) string {
	if unquoted.MatchString(text) && !strings.EqualFold(text, "null") {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", "''") + "'"
}
