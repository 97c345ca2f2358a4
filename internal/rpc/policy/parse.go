package policy

import (
	"math"
	"net/netip"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// document is the declaration of the file.
type document struct {
	Version      yamlfile.Text              `key:"version" values:"1" default:"1" doc:"the version of this format"`
	Certificates yamlfile.Pairs[entry]      `key:"certificates" doc:"the roles of each name that a certificate may have"`
	Tokens       yamlfile.Pairs[tokenEntry] `key:"tokens" doc:"the hash and the roles of each token for HTTP"`
}

type entry struct {
	Read    []yamlfile.Text `key:"read" doc:"the partitions that it may read"`
	Append  []yamlfile.Text `key:"append" doc:"the partitions to which it may append"`
	Admin   yamlfile.Flag   `key:"admin" doc:"it may look at the cluster and change it"`
	Member  yamlfile.Flag   `key:"member" doc:"it is a server of the cluster"`
	Reports []yamlfile.Text `key:"reports" doc:"the reports that it may read through a gateway"`
}

// Parse reads the text of a file. The error has all mistakes, each with its place.
func Parse(file string, text []byte) (*Policy, error) {
	if err := checkNoToken(file, text); err != nil {
		return nil, err
	}
	l := mistake.In(file, text).WithoutCodes()
	if yamlfile.Empty(text) {
		l.Add(mistake.Place{Line: 1, Column: 1}, "", "the file is empty: want the key certificates, with the roles of each name")
		return nil, l.Err()
	}
	var d document
	yamlfile.Decode(text, &d, nil, l)
	if d.Certificates == nil && d.Tokens == nil && l.Err() == nil {
		l.Add(mistake.Place{Line: 1, Column: 1}, "", "the file needs the key certificates or tokens, with the roles of each name")
	}
	p := &Policy{grants: map[string]grant{}, tokens: tokensOf(d.Tokens, l)}
	spelled := map[string]string{}
	for _, pair := range d.Certificates {
		name := canonical(pair.Key)
		if other, twice := spelled[name]; twice && other != pair.Key {
			l.Add(pair.At, "", "%q is the same name as %q: put the roles under one of them", pair.Key, other)
		}
		if name == "" || name == "*" {
			l.Add(pair.At, "", "%q is not a name: write each name as its certificate has it, without patterns", pair.Key)
		}
		spelled[name], p.grants[name] = pair.Key, pair.Value.grant(l)
	}
	if err := l.Err(); err != nil {
		return nil, err
	}
	return p, nil
}

func (e entry) grant(l *mistake.List) grant {
	g := grant{read: partitionsOf(e.Read, l), append: partitionsOf(e.Append, l), reports: reportsOf(e.Reports, l)}
	roles := map[Roles]bool{Read: len(g.read) > 0, Append: len(g.append) > 0, Reports: len(g.reports) > 0, Admin: e.Admin.Value, Member: e.Member.Value}
	for role, has := range roles {
		if has {
			g.roles |= role
		}
	}
	return g
}

func partitionsOf(texts []yamlfile.Text, l *mistake.List) (all partitions) {
	for _, t := range texts {
		if s, ok := spanOf(t.Value); ok {
			all = append(all, s)
		} else {
			l.Add(t.At, "", "%q names no partitions: want all, a number, a range such as 4-7, or a list such as [0, 4-7]", t.Value)
		}
	}
	return all
}

func spanOf(text string) (_ span, ok bool) {
	if text == "all" { // also numbers that no log has, so that their error is the true one
		return span{math.MinInt32, math.MaxInt32}, true
	}
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	first, errFirst := strconv.ParseUint(strings.TrimSpace(from), 10, 31)
	last, errLast := strconv.ParseUint(strings.TrimSpace(to), 10, 31)
	return span{txn.Partition(first), txn.Partition(last)}, errFirst == nil && errLast == nil && first <= last
}

// canonical returns one spelling for all spellings of a name. The case of letters counts only in
// a URI.
func canonical(name string) string {
	if ip, err := netip.ParseAddr(name); err == nil {
		return ip.Unmap().String()
	}
	if strings.Contains(name, ":") {
		return name
	}
	return strings.Map(func(r rune) rune { // not strings.ToLower, which turns the Kelvin sign into k
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, name)
}
