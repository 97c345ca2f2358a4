package viewstate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/columnlist"
	"github.com/waltz-log/waltz/internal/sql/plain"
)

// Summary is what operators need of a service's deploy metadata. The service itself owns the format.
type Summary struct {
	Version  int
	Admitted int       // how many records the fence had when it last admitted the version
	Served   bool      // it has once caught up without dead letters
	Tables   []string  // that Waltz keeps
	Made     []string  // those of Tables that it has created
	Entities []string  // that its own SQL changes
	Indexes  []string  // that may have entries, such as users.email
	Damaged  time.Time // when its rows were last found to differ from the log, or zero
	Wrong    []string  // the tables in which the last verification has found differences
	Aside    []string  // the relations that have [AsidePrefix], or are about to, by their own names
	// Columns has the columns of each table with their types, such as "key (id int64), paid bool".
	Columns map[string]string
	// Declared has the reports of the last release that has served.
	Declared Declarations
	// Kinds has the kinds that the service has ever declared. Those that it still applies are true.
	Kinds   map[txn.Header]bool
	Partial bool // the tables are older than the metadata, or there were too many kinds to record
	// Locked has the tables and entities that locks protect, by the names of those locks.
	Locked map[string]Locked
	// Followed is like Locked, for the tables that Follow changes without locks.
	Followed map[string]Locked
	// HasPeers means that another service or database has published its declarations on the log.
	HasPeers bool
	// Database is the identity of the database, in the format of package contract. It may be empty.
	Database json.RawMessage
}

// Locked is a table or an entity.
type Locked struct {
	Table string       // empty for an entity
	Kinds []txn.Header // that change it
}

// Summarize reads deploy metadata.
func Summarize(metadata string) (Summary, error) {
	var stored struct {
		Version  int
		Building bool
		Admitted int
		Tables   map[string]struct {
			Columns string
			Made    bool
		}
		Indexes  map[string]struct{}
		Partial  bool
		Damaged  time.Time
		Wrong    []string
		Aside    []string
		Database json.RawMessage
		HasPeers bool `json:"has_peers"`
		Reports  []plain.View
		Kinds    map[txn.Header]struct {
			Name, State string
			Changes     map[string]struct{ State, Type, Lock string }
		}
	}
	if err := json.Unmarshal([]byte(metadata), &stored); err != nil {
		return Summary{}, fmt.Errorf("the deploy metadata is damaged: %w", err)
	}
	entities := map[string]bool{}
	indexes := slices.Collect(maps.Keys(stored.Indexes))
	kinds := map[txn.Header]bool{}
	locked := map[string]Locked{}
	followed := map[string]Locked{}
	for header, k := range stored.Kinds {
		if k.Name != "" {
			kinds[header] = k.State != "skipped" && k.State != "withdrawn"
		}
		for id, part := range k.Changes {
			kept := kinds[header] && part.State != "skipped" && part.State != "withdrawn"
			if name, is := strings.CutPrefix(id, "table "); is && kept {
				tables := locked
				if strings.HasPrefix(part.Type, "followed") {
					tables = followed
				}
				lock := cmp.Or(part.Lock, name)
				tables[lock] = Locked{name, append(tables[lock].Kinds, header)}
			}
			if name, is := strings.CutPrefix(id, "entity "); is {
				entities[name] = true
				locked[name] = Locked{locked[name].Table, append(locked[name].Kinds, header)}
			}
			if name, is := strings.CutPrefix(id, indexPart); is {
				indexes = append(indexes, name)
			}
		}
	}
	slices.Sort(indexes)
	columns := map[string]string{}
	declared := Declarations{Tables: map[string][]columnlist.Column{}, Views: stored.Reports}
	var made []string
	for name, table := range stored.Tables {
		if table.Made {
			made = append(made, name)
		}
		columns[name] = table.Columns
		declared.Tables[name] = columnlist.Parse(table.Columns)
	}
	slices.Sort(made)
	return Summary{
		Version: stored.Version, Served: !stored.Building, Admitted: stored.Admitted, Columns: columns, Kinds: kinds, Partial: stored.Partial, Locked: locked,
		Tables: slices.Sorted(maps.Keys(stored.Tables)), Entities: slices.Sorted(maps.Keys(entities)), Indexes: slices.Compact(indexes), Declared: declared,
		Damaged: stored.Damaged, Database: stored.Database, Followed: followed, HasPeers: stored.HasPeers, Made: made,
		Wrong: stored.Wrong, Aside: stored.Aside,
	}, nil
}

// SpellingsPrefix begins the names of the tables that have the accepted keys of an entity, if the
// database takes different keys for equal. A service creates them when it starts.
const SpellingsPrefix = "waltz_spellings_"

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// SpellingsTable returns the name of such a table. comparison is a hash of 24 bits.
func SpellingsTable(entity string, comparison uint64) string {
	return fmt.Sprintf("%s%.30s_%06x", SpellingsPrefix, notInName.ReplaceAllString(strings.ToLower(entity), "_"), comparison)
}

// IsSpellingsTable reports whether a table is one of those of an entity.
func IsSpellingsTable(table, entity string) bool {
	like := SpellingsTable(entity, 0)
	return len(table) == len(like) && strings.HasPrefix(table, strings.TrimSuffix(like, "000000"))
}
