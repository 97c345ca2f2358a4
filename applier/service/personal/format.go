package personal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
)

// This file has all the cryptography. Its formats never change: docs/reference/sealed-values.md defines them.
var (
	textFormat  = regexp.MustCompile(`^(sealed1\.([0-9a-f]{8})\.([0-9a-f]{32})\.([0-9a-f]{8})\.)([\w-]+)$`) // realm, person, key, box
	tokenFormat = regexp.MustCompile(`^token1\.([0-9a-f]{8})\.[0-9a-f]{64}$`)                               // realm, MAC
	keyFormat   = regexp.MustCompile(`^(key1\.([0-9a-f]{8})\.)([\w-]+)$`)                                   // key, box

	errSecret    = errors.New("the master secret is wrong")
	errNotSealed = errors.New("a personal.Text or Token has a value that did not come from Seal or Token")
)

// sealed is a parsed Text.
type sealed struct{ header, realm, person, key, box string }

// parse returns the zero value for a malformed Text.
func parse(t Text) sealed {
	if m := textFormat.FindStringSubmatch(string(t)); m != nil {
		return sealed{header: m[1], realm: m[2], person: m[3], key: m[4], box: m[5]}
	}
	return sealed{}
}

// realm returns the ID of the realm of a well-formed Text, or of a Token that was converted to one.
func (t Text) realm() string { return strings.Split(string(t), ".")[1] }

// key is a person's key, the root key of the table, or the key of a realm.
type key struct {
	id     string
	secret []byte
}

func newKey() key {
	random := make([]byte, 4+32)
	_, _ = rand.Read(random) // it never fails
	return key{hex.EncodeToString(random[:4]), random[4:]}
}

// mac returns the HMAC of a list of strings. The first one names its use.
func (k key) mac(parts ...string) string {
	h := hmac.New(sha256.New, k.secret)
	for _, part := range parts {
		fmt.Fprintf(h, "%d:%s", len(part), part)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// realm derives the key of a realm from the root key.
func (k key) realm(name string) key {
	return key{k.mac("realm id", name)[:8], []byte(k.mac("realm", name))}
}

// person returns what stands for a subject of a realm, in values and in the table.
func (k key) person(subject string) string { return k.mac("person", subject)[:32] }

// wrapSecond wraps a further key of a person with their first key. Its prefix keeps it out of rotations.
func (k key) wrapSecond(name string, second key) string {
	return "key2" + strings.TrimPrefix(masters{k.secret}.wrap(name, second), "key1")
}

func (k key) unwrapSecond(name, content string) (key, error) {
	return masters{k.secret}.unwrap(name, "key1"+strings.TrimPrefix(content, "key2"), "")
}

// seal pads a text to a multiple of 16 bytes, and encrypts it.
func (k key) seal(realm, person, text string) Text {
	header := "sealed1." + realm + "." + person + "." + k.id + "."
	padded := text + "\x80" + strings.Repeat("\x00", 15-len(text)%16)
	return Text(header + encrypt(k.secret, []byte(padded), header))
}

func (k key) open(s sealed) (string, error) {
	padded, err := decrypt(k.secret, s.box, s.header)
	if err != nil {
		return "", fmt.Errorf("the sealed value %s… is damaged: %w", s.header, err)
	}
	return strings.TrimSuffix(strings.TrimRight(string(padded), "\x00"), "\x80"), nil
}

// masters has a key for each master secret. The first one wraps, and all unwrap.
type masters [][]byte

func parseSecrets(list string) (all masters, _ error) {
	for text := range strings.SplitSeq(list, ",") {
		secret, err := hex.DecodeString(strings.TrimSpace(text))
		if err != nil || len(secret) != 32 {
			return nil, errors.New("set WALTZ_KEYS_SECRET or Options.KeysSecret to the master secret: 64 hexadecimal digits, as from openssl rand -hex 32")
		}
		derived, _ := hkdf.Key(sha256.New, secret, nil, "waltz personal wrap 1", 32) // the lengths are valid
		all = append(all, derived)
	}
	return all, nil
}

// wrapNew wraps a new key with the secret that opens the vault's row. Any other may be mistyped or retired.
func (m masters) wrapNew(name, vault string, k key) (_ string, err error) {
	for i := range m {
		if _, err = m[i:i+1].unwrap(keytable.RootRow, vault, ""); err == nil || vault == "" {
			return m[i:].wrap(name, k), nil
		}
	}
	return "", err
}

// wrap encrypts a key for the row with a name. It is valid in no other row.
func (m masters) wrap(name string, k key) string {
	header := "key1." + k.id + "."
	return header + encrypt(m[0], k.secret, header+name)
}

// root returns the root key among some rows.
func (m masters) root(rows map[string]string) (key, error) {
	return m.unwrap(keytable.RootRow, rows[keytable.RootRow], "")
}

// unwrap returns the key in a row. It must have the given ID, unless that is "".
func (m masters) unwrap(name, content, id string) (key, error) {
	parts := keyFormat.FindStringSubmatch(content)
	switch {
	case content == keytable.Erased:
		return key{}, service.Decline(ErrErased)
	case parts == nil, id != "" && id != parts[2]:
		return key{}, ErrKeyMissing
	}

	for _, master := range m {
		if secret, err := decrypt(master, parts[3], parts[1]+name); err == nil && len(secret) == 32 {
			return key{parts[2], secret}, nil
		}
	}
	return key{}, fmt.Errorf("%w, or the row %s of the keys is damaged: check WALTZ_KEYS_SECRET or Options.KeysSecret; a new secret works alone only after migrate has replaced the old one", errSecret, name)
}

func encrypt(secret, plain []byte, associated string) string {
	return base64.RawURLEncoding.EncodeToString(gcm(secret).Seal(nil, nil, plain, []byte(associated)))
}

func decrypt(secret []byte, box, associated string) ([]byte, error) {
	data, err := base64.RawURLEncoding.Strict().DecodeString(box)
	if err != nil {
		return nil, err
	}
	return gcm(secret).Open(nil, nil, data, []byte(associated))
}

// gcm can't fail, because every secret has 32 bytes.
func gcm(secret []byte) cipher.AEAD {
	block, _ := aes.NewCipher(secret)
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return aead
}
