package release

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Usage is what has gone into the tables of one version.
type Usage struct {
	Version   int
	Releases  List
	Indexes   []string          // the features of the sealed indexes; may have repeats
	Fence     int               // the highest of the programs that have started
	Preparing bool              // the version has not served yet, or an index is not filled yet
	Columns   map[string]string // of each table, in the format of package columnlist

	used, skipped, pending []Part
}

// ReadUsage reads deploy metadata, whose format the service's package registry owns. metadata may be empty.
func ReadUsage(metadata string) (*Usage, error) {
	var stored struct {
		Version  int
		Fence    int
		Building bool
		Indexes  map[string]struct{ Fill *struct{} }
		Releases List
		Kinds    map[txn.Header]storedKind
		Tables   map[string]struct {
			Columns string
			Written bool
		}
	}
	if err := json.Unmarshal([]byte(cmp.Or(metadata, "{}")), &stored); err != nil {
		return nil, fmt.Errorf("the deploy metadata is damaged: %w", err)
	}
	u := &Usage{Version: stored.Version, Releases: stored.Releases, Fence: stored.Fence, Preparing: stored.Building}
	for _, progress := range stored.Indexes {
		u.Preparing = u.Preparing || progress.Fill != nil
	}
	for header, k := range stored.Kinds {
		u.addKind(header, k)
	}
	u.Columns = map[string]string{}
	for name, t := range stored.Tables {
		u.Columns[name] = t.Columns
		if t.Written {
			u.used = append(u.used, TableParts(name, t.Columns)...)
		}
	}
	return u, nil
}

type storedKind struct {
	Name, State     string
	Fields, Changes map[string]struct {
		State, Type, Lock string
		Guards            bool
		GoTypes           []string `json:"go_types"`
	}
}

func (u *Usage) addKind(header txn.Header, k storedKind) {
	kind := Part{Sort: Kind, Kind: header, KindName: k.Name}
	for _, c := range k.Changes {
		kind.Followed = kind.Followed || c.Type == "followed"
	}
	u.add(kind, k.State)
	if k.State == "skipped" {
		return
	}
	for path, f := range k.Fields {
		u.add(kind.Of(Field, path, ""), f.State)
		for _, goType := range f.GoTypes {
			if f.State == "used" {
				u.used = append(u.used, kind.Of(GoType, path, goType))
			}
		}
	}
	for id, c := range k.Changes {
		sort, name, _ := strings.Cut(id, " ")
		switch {
		case !c.Guards:
		case sort == "index":
			u.Indexes = append(u.Indexes, c.Lock)
		case sort == "own":
			u.add(kind.Of(OwnTable, strings.TrimPrefix(name, "table "), ""), c.State)
		default:
			u.add(kind.Of(Change, name, sort), c.State)
		}
	}
}

func (u *Usage) add(p Part, state string) {
	switch state {
	case "used":
		u.used = append(u.used, p)
	case "skipped":
		u.skipped = append(u.skipped, p)
	default:
		u.pending = append(u.pending, p)
	}
}

// Obstacles returns why a release can no longer start or follow the log. It takes all versions of the service.
func (r *Release) Obstacles(versions ...*Usage) (all []string) {
	for _, u := range versions {
		for _, p := range u.used {
			switch {
			case !r.lacks(p, u.Version):
			case p.Sort == GoType:
				all = append(all, "transactions have used "+p.String()+", whose values may not fit that release: they fit if its plan refuses nothing but the fence")
			default:
				all = append(all, "transactions have used "+p.String()+", which that release lacks")
			}
		}
		for _, p := range u.skipped {
			if r.needs(p, u.Version) {
				all = append(all, "the tables have skipped "+p.String()+", which that release needs")
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Until names the parts of the next release whose first use gives r an obstacle. own is the usage of r's version.
func (r *Release) Until(next *Release, parts []Part, own *Usage) (all []string) {
	for _, p := range parts {
		if r.lacks(p, next.Version) {
			all = append(all, p.String())
		}
	}
	for _, p := range slices.Concat(own.used, own.pending) {
		dropped := !next.declares(p) && (p.Sort == Kind || next.declares(p.Of(Kind, "", "")))
		if dropped && next.ignores(p) && r.needs(p, next.Version) {
			all = append(all, p.String())
		}
	}
	return all
}
