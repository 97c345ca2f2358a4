package capture

import "slices"

// Identity tells a table from what DDL can make of it. Package pgsource reads and compares it. Only OIDs, types
// and relations have a meaning for others.
type Identity struct {
	OID       uint32           `json:"oid"`
	Name      RowVersion       `json:"name"`                // of the table's row type, which is renamed with it
	Key       uint32           `json:"key"`                 // the OID of the constraint or index
	View      bool             `json:"view,omitempty"`      // it is a view, and no table
	Inherited bool             `json:"inherited,omitempty"` // it has or had children, and is not partitioned
	Columns   []ColumnIdentity `json:"columns"`             // in the order of the table's columns
	Relations []Relation       `json:"relations"`           // the table, then its partitions at all levels
	Reordered bool             `json:"reordered,omitempty"` // a partition has its columns in another order

	Publication        uint32     `json:"publication"` // its OID, or 0 if there is none
	PublicationVersion RowVersion `json:"publication_version"`
	Membership         uint32     `json:"membership"` // the OID of the entry that publishes all changes, or 0
}

// RowVersion is the version of a row in PostgreSQL's catalog. It reveals a change that was undone.
type RowVersion struct {
	Xmin uint32 `json:"xmin"`
	// Harmless is a digest of the row's fields that don't matter, such as rights. A change in them explains a new Xmin.
	Harmless string `json:"harmless,omitempty"`
}

// ColumnIdentity tells a column from what DDL can make of it.
type ColumnIdentity struct {
	Number  int        `json:"number"`
	Version RowVersion `json:"version"`
	Default uint32     `json:"default,omitempty"` // the OID of its default
	Type    uint32     `json:"type"`              // the OID, as logical replication sends it
	Parts   string     `json:"parts,omitempty"`   // a digest of the enums and composite types within the type
	// Former has the types that the column has had under its table's ID. The stream may still name them.
	Former []uint32 `json:"former,omitempty"`
	Enum   Enum     `json:"-"`
}

// Enum is what the source's catalog says about the history of an enum. It is not stored.
type Enum struct {
	Writers map[string]uint32 // the transaction that has added or renamed each label
	Earlier []string          // what [ColumnIdentity.Parts] was after each label was added
}

// Had reports whether the column has or had the type with an OID.
func (c *ColumnIdentity) Had(oid uint32) bool { return c.Type == oid || slices.Contains(c.Former, oid) }

// KeepTypes makes the columns remember the types that they have had in an earlier identity.
func (i *Identity) KeepTypes(was *Identity) {
	i.Columns = slices.Clone(i.Columns)
	for _, old := range was.Columns {
		if j := slices.IndexFunc(i.Columns, func(c ColumnIdentity) bool { return c.Number == old.Number }); j >= 0 {
			c := &i.Columns[j]
			c.Former = old.Former
			if !c.Had(old.Type) {
				c.Former = append(slices.Clip(c.Former), old.Type)
			}
		}
	}
}

// Relation is a table or one of its partitions.
type Relation struct {
	OID uint32 `json:"oid"`
	// Leaf says that it stores rows. Logical replication sends changes under the OIDs of leaves.
	// Their columns have the table's names and types, but may have another order.
	Leaf            bool   `json:"leaf,omitempty"`
	ReplicaIdentity string `json:"replica_identity"` // as in pg_class: d, f, i or n
	File            uint32 `json:"file,omitempty"`
	Toast           uint32 `json:"toast,omitempty"`
	Link            uint32 `json:"link,omitempty"` // the transaction that made it a partition
	Parent          uint32 `json:"parent,omitempty"`
	Default         bool   `json:"default,omitempty"` // it has the rows that its siblings don't take
	Bound           *Bound `json:"bound,omitempty"`   // within its parent; nil if targets can't evaluate it
}

// Partitioned reports whether the table's rows are stored in partitions.
func (i *Identity) Partitioned() bool { return len(i.Relations) > 0 && !i.Relations[0].Leaf }

// Leaves returns the OIDs under which logical replication sends the table's changes.
func (i *Identity) Leaves() []uint32 {
	var leaves []uint32
	for _, r := range i.Relations {
		if r.Leaf {
			leaves = append(leaves, r.OID)
		}
	}
	return leaves
}
