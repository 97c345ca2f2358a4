package reaction

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Adoptions has the reactions that have moved to a service, each with the service in which it began.
//
// The lanes of such a reaction keep that first service's name. Every view stores the idempotency keys of all
// services, so two services share a lane as two versions of one service do. An adoption is permanent. It only
// says which lanes concern the service: the claims say who runs them.
type Adoptions map[string]string

func adoptionKeys(service string) string { return askPrefix + service + "::" + string(Adopted) + ":" }

// AdoptionKey returns the idempotency key of the record with which a service adopts the lane.
func (l Lane) AdoptionKey(service string) string {
	return adoptionKeys(service) + l.Reaction + ":" + l.Service
}

// NoteKey adds what the idempotency key of a record says.
func (a Adoptions) NoteKey(key, service string) {
	if rest, is := strings.CutPrefix(key, adoptionKeys(service)); is {
		name, first, _ := strings.Cut(strings.Clone(rest), ":")
		a[name] = first
	}
}

// Lane returns the lane of a service's reaction, which may be adopted or its own.
func (a Adoptions) Lane(service, name string, p txn.Partition) Lane {
	return Lane{Service: cmp.Or(a[name], service), Reaction: name, Partition: p}
}

// Covers reports whether an idempotency key is that of a record in an adopted lane.
func (a Adoptions) Covers(key string) bool {
	l, _ := LaneOf(key, 0)
	return Reserved(key) && a[l.Reaction] == l.Service
}

// Adoptions returns the adoptions that a partition has recorded.
func (x *Index) Adoptions(ctx context.Context, p txn.Partition) (Adoptions, error) {
	all := Adoptions{}
	return all, x.each(ctx, x.numbers[p], adoptionKeys(x.service), func(key string, _ txn.ID) { all.NoteKey(key, x.service) })
}

// prefixes returns how one sort of keys begins in the service's own lanes, and in the adopted ones. Those keys
// have sort before the service's name, and infix before the reaction's.
func (x *Index) prefixes(ctx context.Context, p txn.Partition, sort, infix string) ([]string, error) {
	adopted, err := x.Adoptions(ctx, p)
	all := []string{sort + x.service + infix}
	for _, name := range slices.Sorted(maps.Keys(adopted)) {
		all = append(all, sort+adopted[name]+infix+name+":")
	}
	return all, err
}

// MadeBy reports whether an instance of a service has made the claim for a lane.
func (c *Claim) MadeBy(service string, l Lane) bool { return cmp.Or(c.By, l.Service) == service }
