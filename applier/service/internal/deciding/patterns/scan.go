package patterns

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Keys are the idempotency keys in the database of a service. A search takes one query for each
// route and partition, however many keys a route has.
type Keys struct {
	State   viewstate.Store
	Service string
}

// Aliases returns the aliases of a pattern that have keys or a record, each with the ID of one transaction.
func (k Keys) Aliases(ctx context.Context, pattern string) (map[string]waltz.ID, error) {
	t := templateOf(pattern)
	found := map[string]waltz.ID{}
	err := k.scan(ctx, func(text string, id waltz.ID) int {
		alias, n := t.match(text)
		if alias != "" {
			found[alias] = max(found[alias], id)
		}
		return n
	})
	return found, err
}

// Samples returns one key of each pattern and method, without its service.
func (k Keys) Samples(ctx context.Context) ([]string, error) {
	found := map[string]string{}
	visits := 0
	err := k.scan(ctx, func(text string, _ waltz.ID) int {
		visits++
		if visits > visitsMax {
			return 0
		}
		route, _, isRequest := strings.Cut(text, ":")
		if isRequest {
			found[route] = text
		}
		return len(route) + 1
	})
	return slices.Sorted(maps.Values(found)), err
}

// visitsMax limits the queries of Samples, because each key of Service.Decide may look like another method.
const visitsMax = 1000

// visitor gets a key without its service. The scan then skips the keys that share its first n bytes.
type visitor func(text string, id waltz.ID) (n int)

func (k Keys) scan(ctx context.Context, visit visitor) error {
	marks, err := k.State.Positions(ctx, viewstate.Service(k.Service))
	if err != nil {
		return err
	}
	for _, mark := range marks {
		for _, prefix := range []string{k.Service + " ", recordPrefix + k.Service + " ", horizon.RequestPrefix + k.Service + ":"} {
			if err := k.scanPrefix(ctx, mark.Number, prefix, visit); err != nil {
				return err
			}
		}
	}
	return nil
}

// highest sorts after every byte of UTF-8.
const highest = "\xff"

func (k Keys) scanPrefix(ctx context.Context, partition viewstate.Number, prefix string, visit visitor) error {
	r := viewstate.KeyRange{Numbers: []viewstate.Number{partition}, From: prefix, To: prefix + highest, Limit: 1}
	for {
		next := ""
		err := k.State.Keys(ctx, r, func(key string, id waltz.ID) {
			text, readable := withoutService(k.Service, key)
			_, n := template{k.Service + " "}.match(text)
			if readable {
				n = visit(text, id)
			}
			next = key + "\x01"
			if n <= len(text) {
				next = max(next, key[:len(key)-len(text)+n]+highest)
			}
		})
		if err != nil || next == "" {
			return err
		}
		r.From = next
	}
}

// withoutService returns the part of a stored key that begins with the route. If the key is a hash or
// another service's, it returns the part after the generation, and false.
func withoutService(service, key string) (text string, readable bool) {
	key = strings.TrimPrefix(key, recordPrefix)
	if rest, expires := strings.CutPrefix(key, horizon.RequestPrefix); expires {
		_, rest, _ = strings.Cut(rest, ":")
		_, key, _ = strings.Cut(rest, ":")
	}
	if name, rest, found := strings.Cut(key, " "); found && name == service {
		return rest, true
	}
	return key, false
}
