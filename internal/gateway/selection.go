package gateway

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/ops/notation"
	"github.com/waltz-log/waltz/waltz"
)

// The values of the parameter internal.
const (
	showInternal = "show"
	hideInternal = "hide"
)

// kindsMax is the number of kinds in one filter.
const kindsMax = 100

// selection says which transactions a caller wants, and writes them as JSON.
type selection struct {
	headers      []waltz.Header // nil: all
	hideInternal bool
	key          string
	lock         func(*waltz.Committed) bool // whether a transaction has the wanted lock; nil: any
	form         string

	names *notation.Names
	own   KindNames
	named map[waltz.Header]string // by the caller, so these have their names even if the log does not tell them

	// Neighbours mostly have the same stamp, time and header. So their JSON is kept.
	last struct {
		stamp  waltz.Stamp
		time   time.Time
		header waltz.Header
		json   []byte
	}
}

// selection reads the filters and the form of data. internal is the default of that parameter.
func (g *gateway) selection(c *call, internal string) (s *selection, err error) {
	s = &selection{names: g.names, own: g.o.Kinds, named: map[waltz.Header]string{}, key: c.query.Get("key")}
	if s.form, err = c.oneOf("data", asJSON, asText, asBase64, asNone); err != nil {
		return nil, err
	}
	if err := s.addKinds(c.r.Context(), c.query["kind"]); err != nil {
		return nil, err
	}
	if c.query.Has("internal") {
		if internal, err = c.oneOf("internal", showInternal, hideInternal); err != nil {
			return nil, err
		}
	}
	s.hideInternal = internal == hideInternal && s.headers == nil
	if c.query.Has("key") && s.key == "" {
		return nil, problem.Invalid("key is empty: give an idempotency key, or leave the parameter out")
	}
	if c.query.Has("lock") {
		s.lock, err = lockFilter(c.query.Get("lock"))
	}
	return s, err
}

// lockFilter reads the parameter lock: a lock, or one of the lock_hashes of a transaction.
func lockFilter(text string) (func(*waltz.Committed) bool, error) {
	if hash, err := strconv.ParseUint(text, 16, 64); err == nil && len(text) == 16 {
		return func(tx *waltz.Committed) bool { return slices.Contains(tx.LockHashes(), hash) }, nil
	}

	lock, err := notation.Lock(text)
	if err != nil {
		return nil, problem.Invalid("lock %v", err)
	}
	if looksLikeLocks(text) {
		return nil, problem.Invalid(`lock %.100q: want one lock: send a request for each, or write NAME:"TEXT" if this is one`, text)
	}
	return func(tx *waltz.Committed) bool { return tx.Took(lock) }, nil
}

// addKinds adds the values of the parameter kind. Each may be a list with commas.
func (s *selection) addKinds(ctx context.Context, values []string) error {
	count := len(values)
	for _, text := range values {
		if count > kindsMax {
			break
		}
		if !strings.Contains(text, ",") {
			if err := s.addKind(text); err != nil {
				return err
			}
			continue
		}
		// A name may have a comma, too. If the log does not know that name, both meanings count.
		if s.addKind(text) == nil && s.isName(ctx, text) {
			continue
		}
		count += strings.Count(text, ",")
		for part := range strings.SplitSeq(text, ",") {
			if err := s.addKind(strings.TrimSpace(part)); err != nil {
				return err
			}
		}
	}
	if count > kindsMax {
		return problem.Invalid("%d kinds are asked for: want at most %d", count, kindsMax)
	}
	return nil
}

func (s *selection) addKind(text string) error {
	h, name, err := notation.Kind(text)
	if err != nil {
		return problem.Invalid("kind %v", err)
	}
	if own, ok := s.own.headers[name]; ok {
		h = own
	}
	s.headers = append(s.headers, h)
	if name != "" {
		s.named[h] = name
	}
	return nil
}

// isName reports whether the gateway or the log has a kind with this name.
func (s *selection) isName(ctx context.Context, text string) bool {
	_, own := s.own.headers[text]
	return own || s.names.Has(ctx, text)
}

// looksLikeLocks reports whether a text is more likely a list, such as seat:A1,seat:A2 or seat:1,hall:2,
// than one lock whose text has a comma.
func looksLikeLocks(text string) bool {
	name, id, _ := strings.Cut(text, ":")
	if strings.HasPrefix(id, `"`) {
		return strings.Contains(id, `",`+name+":")
	}
	first, rest, _ := strings.Cut(id, ",")
	nextName, _, isLock := strings.Cut(strings.TrimSpace(rest), ":")
	_, notNumber := strconv.ParseInt(first, 10, 64)
	return isLock && (nextName == name || notNumber == nil && nextName != "" && !strings.ContainsAny(nextName, "0123456789"))
}

func (s *selection) filters() bool {
	return s.headers != nil || s.hideInternal || s.key != "" || s.lock != nil
}

func (s *selection) wants(ctx context.Context, tx *waltz.Committed) bool {
	switch {
	case s.headers != nil && !slices.Contains(s.headers, tx.Header):
		return false
	case s.key != "" && s.key != tx.Key:
		return false
	case s.lock != nil && !s.lock(tx):
		return false
	}
	return !s.hideInternal || !s.names.Internal(ctx, tx)
}
