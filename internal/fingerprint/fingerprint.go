// Package fingerprint makes the locks that stand for a request with an idempotency key. The log
// keeps the locks of a transaction, so a repeat can be compared with the first request.
//
// A lock is a fast hash without a salt, and whoever reads the log can test a guess against it. So a
// fingerprint skips the request's secrets. A repeat also matches the fingerprint of the whole
// request, which the log has if the secrets were not marked at that time. That one is never stored
// again.
//
// The JSON of a Go value changes when its type gains or loses a field. So a value also has a sparse
// hash, without the fields that have their zero value. Releases before 0.6.0 know only the full hash.
package fingerprint

import (
	"bytes"
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/waltz"
)

// The names of the locks. They are in the log forever.
const (
	// RequestLock is taken with the body of a request that has an idempotency key.
	RequestLock waltz.LockName = "waltz.request"
	routeLock   waltz.LockName = "waltz.route" // with its method, path and query
)

// Request is the fingerprint of a request.
type Request struct {
	// Locks are those of its body, and of its route if it has one.
	Locks []waltz.LockID
	// Sparse has the lock of the sparse hash, or nothing if that is the first of Locks.
	Sparse []waltz.LockID
	// Suspects name what looks like a secret, and is not marked as one.
	Suspects []string

	whole   []waltz.LockID // like Locks, with the secrets
	secrets []string
	plain   *Request // as it was before Conceal, or nil
}

// Of returns the fingerprint of a Go value, whose JSON is body.
func Of(body []byte, value any) *Request {
	if isFlat(value) {
		return ofFlat(body, value)
	}
	return ofAny(body, value)
}

func ofAny(body []byte, value any) *Request {
	s, tree := strip(body, value)
	for _, edit := range s.sparseEdits {
		edit()
	}
	if len(s.sparseEdits) > 0 {
		s.Sparse = []waltz.LockID{bodyLock(tree)}
	}
	return s.Request
}

// strip hashes a body, and returns its tree without the secrets.
func strip(body []byte, value any) (_ *stripper, tree any) {
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	_ = d.Decode(&tree) // it was read or written before
	r := &Request{whole: []waltz.LockID{bodyLock(tree)}}

	s := &stripper{Request: r}
	tree = s.value(reflect.TypeOf(value), reflect.ValueOf(value), tree, nil)
	r.Locks = slices.Clone(r.whole)
	if s.stripped {
		r.Locks[0] = bodyLock(tree)
	}
	return s, tree
}

// Type is what a route knows in advance about the type of its requests.
type Type struct {
	fields        []field
	mayHaveSecret bool
}

// NewType inspects the type of a request.
func NewType(t reflect.Type) Type {
	doubtful := func(f field) bool { return f.secret || f.protoName != "" || f.of.Kind() == reflect.Interface }
	return Type{fieldsOf(t, nil), contains(field{of: t}, doubtful, map[reflect.Type]bool{})}
}

// Of returns the fingerprint of a body as it was sent. The body must be one valid JSON value, from
// which value was decoded. White space and the order of the fields don't matter.
func (t Type) Of(body []byte, value any) *Request {
	if !t.mayHaveSecret {
		c := canonical{in: body, out: make([]byte, 0, 2*len(body))}
		if c.value(0) {
			lock := RequestLock.Text(string(c.out))
			return &Request{Locks: []waltz.LockID{lock}, whole: []waltz.LockID{lock}}
		}
	}
	s, _ := strip(body, value)
	return s.Request
}

func bodyLock(tree any) waltz.LockID {
	text, _ := json.Marshal(tree) // it has come from JSON
	return RequestLock.Text(string(text))
}

// AddRoute adds the method, the path and the query of an HTTP request whose body has a type. It
// skips each parameter and wildcard that has the name of a secret field of that type. stored is the
// pattern in the request's key, whose wildcards may have other names.
func (r *Request) AddRoute(request *http.Request, stored string, body Type) {
	path := strings.Split(request.URL.EscapedPath(), "/")
	query := request.URL.Query()
	lock := func() waltz.LockID {
		return routeLock.Text(request.Method + " " + strings.Join(path, "/") + "?" + query.Encode())
	}
	r.whole = append(r.whole, lock())

	known := len(r.secrets)
	isSecret := func(name string) bool {
		named := slices.DeleteFunc(slices.Clone(body.fields), func(f field) bool { return !strings.EqualFold(f.name, name) })
		return r.judge(name, named)
	}
	for name, values := range query {
		if isSecret(name) {
			r.secrets = append(r.secrets, values...)
			delete(query, name)
		}
	}
	for i, segment := range strings.Split(request.Pattern, "/") { // the first one has the method and the host
		name, isWildcard := strings.CutPrefix(strings.TrimSuffix(segment, "}"), "{")
		name, takesRest := strings.CutSuffix(name, "...")
		if !isWildcard || i >= len(path) || !isSecret(name) {
			continue
		}
		r.secrets = append(r.secrets, path[i])
		path[i] = strings.Split(stored, "/")[i]
		if takesRest {
			path = path[:i+1]
		}
	}

	r.Locks = append(r.Locks, r.whole[1])
	if len(r.secrets) > known {
		r.Locks[1] = lock()
	}
}

// Conceal replaces each lock with a keyed hash of it. A repeat still matches the locks from before.
func (r *Request) Conceal(keyed func(waltz.LockID) waltz.LockID) {
	r.plain = new(*r)
	r.Locks = xslices.Map(r.Locks, keyed)
	r.Sparse = xslices.Map(r.Sparse, keyed)
	r.whole = xslices.Map(r.whole, keyed)
}

// SameBody reports whether a transaction has come from a request with the same body.
func (r *Request) SameBody(c *waltz.Committed) bool {
	return r.matches(c, 0) || slices.ContainsFunc(r.Sparse, c.Took) || r.plain != nil && r.plain.SameBody(c)
}

// Equal reports whether two results of [Of] stand for the same request.
func (r *Request) Equal(other *Request) bool {
	return r.Locks[0] == other.Locks[0] || slices.Concat(r.Sparse, r.Locks)[0] == slices.Concat(other.Sparse, other.Locks)[0]
}

// SameRoute is like SameBody, for the route. It is true if the request has none.
func (r *Request) SameRoute(c *waltz.Committed) bool { return len(r.Locks) < 2 || r.matches(c, 1) }

func (r *Request) matches(c *waltz.Committed, i int) bool {
	return c.Took(r.Locks[i]) || c.Took(r.whole[i]) || r.plain != nil && r.plain.matches(c, i)
}

// secretMin is the length from which a secret does not occur in a random key by chance.
const secretMin = 8

// Reveals reports whether an idempotency key contains one of the request's secrets.
func (r *Request) Reveals(key string) bool {
	return slices.ContainsFunc(r.secrets, func(secret string) bool {
		return len(secret) >= secretMin && strings.Contains(key, secret)
	})
}

// The limits of Suspects. A caller chooses the keys of maps, and the parameters of a query.
const (
	suspectsMax = 8
	nameMax     = 64
)

// judge reports whether a name is that of a secret. fields are those with that name.
func (r *Request) judge(name string, fields []field) (secret bool) {
	if slices.ContainsFunc(fields, func(f field) bool { return f.secret }) {
		return true
	}
	cleared := slices.ContainsFunc(fields, func(f field) bool { return f.notSecret })
	if !cleared && len(name) <= nameMax && len(r.Suspects) < suspectsMax && looksSecret(name) && !slices.Contains(r.Suspects, name) {
		r.Suspects = append(r.Suspects, name)
	}
	return false
}

func looksSecret(name string) bool {
	name = strings.ToLower(strings.ReplaceAll(strings.ReplaceAll(name, "_", ""), "-", ""))
	for _, end := range [...]string{"secret", "token", "apikey", "privatekey", "pwd", "passcode", "cvv", "cvc"} {
		if strings.HasSuffix(name, end) {
			return true
		}
	}
	return strings.Contains(name, "passw") || strings.Contains(name, "passphrase") || name == "pin" || name == "otp"
}
