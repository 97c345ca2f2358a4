package policy

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// hashOfABC is the first example of FIPS 180.
const hashOfABC = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"

func TestATokenHasOnlyItsOwnRoles(t *testing.T) {
	p, err := Parse("policy.yaml", []byte(sample+"tokens:\n  operator: {sha256: "+strings.ToUpper(hashOfABC)+", read: 0-3}\n"))
	require.NoError(t, err)
	c, known := p.Bearer("abc")
	require.True(t, known)
	require.NoError(t, p.Check(c, Read.In(3)))
	require.ErrorContains(t, p.Check(c, Read.InAll()), "the token for operator lacks the role read for all partitions")
	require.Error(t, p.Check(c, Need{Roles: Admin}), "the role of the certificate with its name")
	require.Error(t, p.Check(NewCaller("operator"), Read.In(3)), "the role of the token with its name")
	for _, wrong := range []string{"", "ABC", hashOfABC, "operator"} {
		_, known := p.Bearer(wrong)
		require.False(t, known, wrong)
	}

	_, other := NewToken()
	replaced, err := Parse("policy.yaml", []byte("tokens:\n  operator: {sha256: '"+other+"', read: all}\n"))
	require.NoError(t, err)
	require.Error(t, replaced.Check(c, Read.In(3)), "the name has another token now")
}

func TestMistakesInTokens(t *testing.T) {
	secret, _ := NewToken()
	for text, want := range map[string]string{
		"version: 1\n":                                                                "needs the key certificates or tokens",
		"tokens:\n  a: {read: all}\n":                                                 `policy.yaml:2:7: a needs the key "sha256"`,
		"tokens:\n  a: {sha256: abc}\n":                                               "policy.yaml:2:15: sha256 must be a hash",
		"tokens:\n  a: {sha256: " + secret + "}\n":                                    "policy.yaml:2: this line has a token",
		"tokens:\n  a: {token: " + secret + "\n":                                      "policy.yaml:2: this line has a token",
		"tokens:\n  a: {sha256: " + hashOfABC + ", member: true}\n":                   "can't be a member",
		"tokens:\n  a: {sha256: " + hashOfABC + "}\n  b: {sha256: " + hashOfABC + "}": `"b" has the same hash as "a"`,
	} {
		_, err := Parse("policy.yaml", []byte(text))
		require.ErrorContains(t, err, want, text)
		require.NotContains(t, err.Error(), secret)
	}
}

func TestATokenIsAddedToFilesAsPeopleWriteThem(t *testing.T) {
	const old = "    old:\n        sha256: " + hashOfABC + "\n        admin: true"
	secret, hash := NewToken()
	shop := Token{Name: "1.0", Hash: hash, Read: []string{"all"}, Append: []string{"0", "4-7"}}
	for _, text := range []string{
		"", "# nothing yet", sample, "\ufeff" + strings.ReplaceAll(sample, "\n", "\r\n"),
		sample + "tokens:\n" + old, "tokens: # for HTTP\n\n# the first one\n" + old + "\n" + sample,
	} {
		added, err := shop.AddTo("policy.yaml", []byte(text))
		require.NoError(t, err, text)
		for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
			require.Contains(t, string(added), line)
		}
		p, err := Parse("policy.yaml", added)
		require.NoError(t, err)
		c, _ := p.Bearer(secret)
		require.Equal(t, []bool{true, true, false, false},
			[]bool{p.Allows(c, Read.InAll()), p.Allows(c, Append.In(7)), p.Allows(c, Append.In(1)), p.Allows(c, Need{Roles: Admin})})
		c, _ = p.Bearer("abc")
		require.Equal(t, strings.Contains(text, old), p.Allows(c, Need{Roles: Admin}))

		_, err = shop.AddTo("policy.yaml", added)
		require.ErrorContains(t, err, "has a token for 1.0 already")
	}
	_, err := shop.AddTo("policy.yaml", []byte("tokens: {}\n"))
	require.ErrorContains(t, err, "write tokens: on a line of its own")
}
