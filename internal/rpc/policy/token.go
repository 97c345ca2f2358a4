package policy

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"

	"github.com/waltz-log/waltz/internal/text/textfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// digest is the SHA-256 of a token's text. A token is random and long, so the hash needs neither
// salt nor rounds, and the time of a look-up tells nothing about the token.
type digest [sha256.Size]byte

// token is what a policy knows of a token.
type token struct {
	name string
	grant
}

type tokenEntry struct {
	SHA256 yamlfile.Text `key:"sha256" need:"yes" doc:"the hash of the token, which waltz token makes"`
	entry
}

// tokenText matches what NewToken makes.
var tokenText = regexp.MustCompile(`waltz_[A-Z2-7]{52}`)

// NewToken returns a new token, and its hash as a policy file has it.
func NewToken() (secret, hash string) {
	secret = "waltz_" + rand.Text() + rand.Text()
	sum := sha256.Sum256([]byte(secret))
	return secret, hex.EncodeToString(sum[:])
}

// Bearer returns the caller who has shown a token, if the policy has its hash.
func (p *Policy) Bearer(secret string) (_ Caller, known bool) {
	sum := digest(sha256.Sum256([]byte(secret)))
	t, known := p.tokens[sum]
	if !known || secret == "" {
		return Caller{}, false
	}
	return Caller{names: []string{t.name}, token: &sum}, true
}

func tokensOf(pairs yamlfile.Pairs[tokenEntry], l *mistake.List) map[digest]token {
	all := map[digest]token{}
	for _, pair := range pairs {
		hash, g := pair.Value.SHA256, pair.Value.grant(l)
		if pair.Value.Member.Value {
			l.Add(pair.Value.Member.At, "", "a token can't be a member: servers have certificates")
		}
		sum, err := hex.DecodeString(hash.Value)
		switch {
		case hash.At == (mistake.Place{}): // reported as missing
		case err != nil || len(sum) != sha256.Size:
			l.Add(hash.At, "", "sha256 must be a hash of 64 hexadecimal digits: waltz token makes a token and its hash")
		case all[digest(sum)].name != "":
			l.Add(hash.At, "", "%q has the same hash as %q: give each name a token of its own", pair.Key, all[digest(sum)].name)
		case pair.Key == "":
			l.Add(pair.At, "", "a token needs a name")
		default:
			all[digest(sum)] = token{pair.Key, g}
		}
	}
	return all
}

// checkNoToken returns an error if a token was pasted into a file. Other errors would quote its line.
func checkNoToken(file string, text []byte) error {
	text = textfile.Plain(text)
	at := tokenText.FindIndex(text)
	if at == nil {
		return nil
	}
	return fmt.Errorf("%s:%d: this line has a token, and the file may have only its hash: remove the token, and make another one with waltz token",
		file, 1+bytes.Count(text[:at[0]], []byte("\n")))
}
