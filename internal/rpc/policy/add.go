package policy

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/text/textfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// Token is a new entry of a policy file.
type Token struct {
	Name, Hash   string
	Read, Append []string // partitions; see [NamesPartitions]
	Reports      []string // see [NamesReports]
	Admin        bool
}

// NamesPartitions reports whether a text is all, a number, or a range such as 4-7.
func NamesPartitions(text string) bool {
	_, ok := spanOf(text)
	return ok
}

// line returns the entry as YAML.
func (t Token) line() string {
	line := fmt.Sprintf("%q: {sha256: %q", t.Name, t.Hash)
	for i, partitions := range [][]string{t.Read, t.Append} {
		if len(partitions) > 0 {
			line += fmt.Sprintf(", %s: [%s]", Roles(1<<i), strings.Join(partitions, ", "))
		}
	}
	if len(t.Reports) > 0 {
		quoted := xslices.Map(t.Reports, strconv.Quote)
		line += fmt.Sprintf(", reports: [%s]", strings.Join(quoted, ", "))
	}
	if t.Admin {
		line += ", admin: true"
	}
	return line + "}\n"
}

// tokensKey matches the key tokens and the comments below it. Its group is the indent of the first entry.
var tokensKey = regexp.MustCompile(`(?m)^tokens:[ \t]*(?:#.*)?\n(?:[ \t]*(?:#.*)?\n)*( *)`)

// AddTo returns the text of a policy file with the token, in UTF-8. Comments and the order of the lines stay. The
// text may be empty.
func (t Token) AddTo(file string, text []byte) ([]byte, error) {
	if !yamlfile.Empty(text) {
		if _, err := Parse(file, text); err != nil {
			return nil, err
		}
		var d document
		yamlfile.Decode(text, &d, nil, mistake.In(file, text))
		if _, taken := d.Tokens.Get(t.Name); taken {
			return nil, fmt.Errorf("%s has a token for %s already: choose another name, or remove the old token from the file", file, t.Name)
		}
	}
	added := textfile.Plain(text)
	if len(added) > 0 && !bytes.HasSuffix(added, []byte("\n")) {
		added = append(added, '\n')
	}
	if at := tokensKey.FindSubmatchIndex(added); at != nil {
		below := at[0] + bytes.IndexByte(added[at[0]:], '\n') + 1
		added = slices.Insert(added, below, []byte(cmp.Or(string(added[at[2]:at[3]]), "  ")+t.line())...)
	} else {
		added = append(added, "tokens:\n  "+t.line()...)
	}
	if bytes.Contains(text, []byte("\r\n")) {
		added = bytes.ReplaceAll(added, []byte("\n"), []byte("\r\n"))
	}
	if p, err := Parse(file, added); err != nil || !p.hasToken(t.Name) {
		return nil, fmt.Errorf("no line can be added to %s: write tokens: on a line of its own, with one token on each line below it", file)
	}
	return added, nil
}

func (p *Policy) hasToken(name string) bool {
	for _, t := range p.tokens {
		if t.name == name {
			return true
		}
	}
	return false
}
