package policy

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const sample = `version: 1
certificates:
  Waltz-Server: {member: true}
  operator: {admin: true, member: false}
  billing:
    read: all
    append: [0, 4-7]
  spiffe://example.com/Shop: {append: 2}
  "2001:db8:0::1": {read: 3}
  "*.example.com": {read: 9}
  idle: {read: []}
`

func TestCheck(t *testing.T) {
	for _, text := range []string{sample, "\ufeff" + strings.ReplaceAll(sample, "\n", "\r\n")} {
		p, err := Parse("policy.yaml", []byte(text))
		require.NoError(t, err)
		for _, c := range []struct {
			names string
			need  Need
			want  bool
		}{
			{"waltz-SERVER", Need{Roles: Member}, true},
			{"waltz-server", Need{Roles: Read | Append | Admin}, false},
			{"operator", Need{Roles: Admin | Member}, true},
			{"operator", Need{Roles: Member}, false},
			{"operator", Read.In(0), false},
			{"billing", Read.In(4000), true},
			{"billing", Append.In(0), true},
			{"billing", Append.In(3), false},
			{"billing", Append.In(4), true},
			{"billing", Append.In(7), true},
			{"billing", Append.In(8), false},
			{"billing", Append.In(-1), false},
			{"billing", Need{Roles: Append}, true},
			{"billing", Need{}, false},
			{"spiffe://example.com/Shop", (Read | Append).In(2), true},
			{"spiffe://example.com/Shop", Read.In(2), false},
			{"spiffe://example.com/shop", Append.In(2), false},
			{"2001:db8::1", Read.In(3), true},
			{"a.example.com", Read.In(9), false},
			{"stranger operator billing", Append.In(0), true},
			{"idle", Need{Roles: Any}, false},
			{"stranger", Need{Roles: Any}, false},
			{"", Need{Roles: Any}, false},
		} {
			err := p.Check(NewCaller(strings.Fields(c.names)...), c.need)
			require.Equal(t, c.want, err == nil, "%+v: %v", c, err)
		}
		require.ErrorContains(t, p.Check(NewCaller("billing"), Append.In(3)), "the certificate for billing lacks the role append for partition 3")
	}
}

func TestMistakesHaveTheirPlace(t *testing.T) {
	for text, want := range map[string]string{
		"# nothing\n":                                         "policy.yaml:1:1: the file is empty",
		"certificates:\n":                                     "policy.yaml:1:1: certificates has no value",
		"certificate:\n  a: {read: all}\n":                    `did you mean "certificates"?`,
		"version: 2\ncertificates: {}\n":                      "policy.yaml:1:10: version can't be",
		"certificates:\n  a: {apend: all}\n":                  "policy.yaml:2:7: unknown key",
		"certificates:\n  a:\n":                               "a must be a mapping with the keys read, append, admin, member",
		"certificates:\n  a: {admin: no}\n":                   "policy.yaml:2:14: admin must be true or false",
		"certificates:\n  a: {read: true}\n":                  `policy.yaml:2:13: "true" names no partitions`,
		"certificates:\n  a: {read: [1, 7-4]}\n":              `"7-4" names no partitions`,
		"certificates:\n  a: {read: -1}\n":                    `"-1" names no partitions`,
		"certificates:\n  a: {read: 4294967296}\n":            "names no partitions",
		"certificates:\n  '*': {read: all}\n":                 "without patterns",
		"certificates:\n  a: {read: 1}\n  A: {admin: true}\n": `policy.yaml:3:3: "A" is the same name as "a"`,
		"certificates:\n  a: {read: 1}\n  a: {admin: true}\n": "policy.yaml:3:3:",
	} {
		_, err := Parse("policy.yaml", []byte(text))
		require.ErrorContains(t, err, want, text)
	}
}

func TestFileIsFollowed(t *testing.T) {
	name := filepath.Join(t.TempDir(), "policy.yaml")
	write := func(text string) { require.NoError(t, os.WriteFile(name, []byte("certificates:\n"+text), 0o600)) }
	write("  a: {read: all}\n  b: {read: all}\n")
	var log bytes.Buffer
	f, err := Load(name, slog.New(slog.NewTextHandler(&log, nil)))
	require.NoError(t, err)
	reads := func() bool { return f.Policy().Check(NewCaller("b"), Read.In(0)) == nil }

	write("  a: {read: all}\n") // half of the next text
	require.False(t, f.look())
	write("  a: {read: all}\n  b: {read: 0}\n")
	require.False(t, f.look())
	require.True(t, f.look())
	require.False(t, f.look())
	require.True(t, reads())

	for i, spoil := range []func(){func() { write("  b: {reed: all}\n") }, func() { require.NoError(t, os.Remove(name)) }} {
		spoil()
		for range 5 {
			require.False(t, f.look())
		}
		require.True(t, reads())
		require.True(t, f.Broken())
		require.Equal(t, i+1, strings.Count(log.String(), "policy file can't be used"))
	}
	require.Contains(t, log.String(), "policy.yaml:2:7")

	write("  a: {read: all}\n")
	require.False(t, f.look())
	require.True(t, f.look())
	require.False(t, reads())
	require.False(t, f.Broken())
}

// BenchmarkCheck measures what a policy adds to a group of appends to one partition.
func BenchmarkCheck(b *testing.B) {
	p, err := Parse("policy.yaml", []byte(sample))
	require.NoError(b, err)
	c := NewCaller("billing")
	b.ReportAllocs()
	for b.Loop() {
		if err := p.Check(c, Append.In(5)); err != nil {
			b.Fatal(err)
		}
	}
}
