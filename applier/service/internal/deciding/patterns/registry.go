package patterns

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/waltz"
)

// Store is what a [Registry] needs of the service's database.
type Store interface {
	// Aliases is [Keys.Aliases], in tables that have caught up as far as that is needed.
	Aliases(ctx context.Context, pattern string) (map[string]waltz.ID, error)
	// Note calls choose with the patterns in the deploy metadata, and tries to add its result to them
	// atomically. It calls choose at least once, unless it fails. The last call counts.
	Note(ctx context.Context, choose func(noted []string) string) error
}

// Registry has the routes that have had a request with a key. All methods may be called concurrently.
type Registry struct {
	Service string
	routes  sync.Map // a *Route for each pattern of the program
}

// Route is a pattern with its aliases.
type Route struct {
	// Stored is the pattern that goes into new keys.
	Stored string
	// Recorded says that the log has a record of each alias.
	Recorded atomic.Bool

	template template
	loading  chan struct{} // has a token while a request loads the route
	loaded   atomic.Bool

	mu      sync.Mutex
	aliases []string
}

// Route returns the route of a pattern. The first call for a pattern reads the database. New keys
// don't get an alias for which foreign reports that it may be another route of the program.
func (g *Registry) Route(ctx context.Context, from Store, pattern string, foreign func(alias string) bool) (*Route, error) {
	found, has := g.routes.Load(pattern)
	if !has {
		// From here on, Observe adds what the database does not show yet.
		found, _ = g.routes.LoadOrStore(pattern, &Route{template: templateOf(pattern), loading: make(chan struct{}, 1)})
	}
	r := found.(*Route)
	if r.loaded.Load() {
		return r, nil
	}
	select {
	case r.loading <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	defer func() { <-r.loading }()
	if r.loaded.Load() {
		return r, nil
	}
	return r, r.load(ctx, from, pattern, foreign)
}

// load chooses the stored pattern. A program whose own pattern is in use keeps it, as earlier releases do.
// Otherwise it takes the alias that was noted last, or else the alias with the later keys.
func (r *Route) load(ctx context.Context, from Store, own string, foreign func(alias string) bool) error {
	ids, err := from.Aliases(ctx, own)
	if err != nil {
		return err
	}
	known := slices.SortedFunc(maps.Keys(ids), func(a, b string) int {
		return cmp.Or(cmp.Compare(ids[a], ids[b]), cmp.Compare(a, b))
	})
	err = from.Note(ctx, func(noted []string) string {
		for _, pattern := range noted {
			if alias, _ := r.template.match(pattern + ":"); alias == pattern {
				known = append(known, alias)
			}
		}
		r.Stored = own
		if former := slices.DeleteFunc(slices.Clone(known), foreign); len(former) > 0 && !slices.Contains(known, own) {
			r.Stored = former[len(former)-1]
		}
		return r.Stored
	})
	if err != nil {
		return err
	}
	for _, alias := range append(known, r.Stored) {
		r.add(alias)
	}
	r.loaded.Store(true)
	return nil
}

// Serves reports whether the program itself has had a request for a pattern.
func (g *Registry) Serves(pattern string) bool {
	_, has := g.routes.Load(pattern)
	return has
}

// Observe learns from the key of a committed transaction, because another release may use another alias.
func (g *Registry) Observe(key string) {
	if !strings.Contains(key, "{") {
		return
	}
	text, readable := withoutService(g.Service, key)
	if !readable {
		return
	}
	for _, found := range g.routes.Range {
		r := found.(*Route)
		if alias, _ := r.template.match(text); alias != "" {
			r.add(alias)
		}
	}
}

// aliasesMax limits the aliases of a route. Each costs every request a lookup.
const aliasesMax = 16

func (r *Route) add(alias string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.aliases) < aliasesMax && !slices.Contains(r.aliases, alias) {
		r.aliases = append(r.aliases, alias)
	}
}

// Aliases returns the patterns that are known to be in use, with Stored. The caller must not change them.
func (r *Route) Aliases() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clip(r.aliases)
}
