package model

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Index is an index that decisions can read: a unique one, or a group. Each of its values has a lock.
type Index struct {
	Name   string // within its table
	Table  *Table
	Unique bool
	ByKey  bool // every row is a member, and its entry follows from its key
	Spread bool // it is declared with PartitionBy

	ValueType reflect.Type
	OrderType reflect.Type // nil: members are in the order of their keys
	// Compute calls the application's function. The results are addressable.
	Compute func(key string, row rowtype.Row) (value, order reflect.Value, member bool, _ error)
	// Home returns the partition key of a value. It is called only with Spread.
	Home func(value reflect.Value) string

	// [Table.Resolve] sets the rest.
	Subject Subject
	ID      int32  // marks its entries in the database
	Shape   string // entries of indexes with different shapes don't fit each other
	values  *rowtype.Tuple
	order   *rowtype.Tuple
}

// Entry is a row's place in an index. The zero Entry stands for a row that is no member.
type Entry struct {
	Use             // the value, with its lock
	Position string // bytes that sort like the members of the value
}

// Member reports whether the row is in the index.
func (e *Entry) Member() bool { return e.Of != nil }

// OrderMax limits what a group sorts by, in bytes. With a key, that fits an index of each database.
const OrderMax = 500

// String returns the name of the table and that of the index, such as users.email.
func (ix *Index) String() string { return ix.Table.Name + "." + ix.Name }

func (ix *Index) resolve() (err error) {
	if !tableName.MatchString(ix.Name) {
		return errors.New("want a name of up to 48 lower-case letters, digits and '_', which begins with a letter")
	}
	placement := ix.Table.Subject.Placement
	switch {
	case placement == ByFunc && !ix.Spread && ix.Unique:
		return errors.New("the table has PartitionBy, so a value is unique only within its partition key: include the partition key in the index value, and declare the index with PartitionBy, too")
	case placement == ByFunc && !ix.Spread:
		return errors.New("the table has PartitionBy, so all rows of a group must have the same partition key: include the partition key in the index value, and declare the index with PartitionBy, too")
	case placement != ByFunc && ix.Spread:
		return errors.New("the index has PartitionBy, and its table has not: remove PartitionBy from the index")
	}
	if ix.values, err = rowtype.TupleOf(ix.ValueType, false); err != nil {
		return fmt.Errorf("its value: %w", err)
	}
	ix.Shape = "group of " + ix.values.String()
	if ix.Unique {
		ix.Shape = "unique " + ix.values.String()
	}
	if ix.OrderType != nil {
		if ix.order, err = rowtype.TupleOf(ix.OrderType, true); err != nil {
			return fmt.Errorf("its order: %w", err)
		}
		ix.Shape += " sorted by " + ix.order.String()
	}
	lock := ix.Table.Subject.LockName + "." + waltz.LockName(ix.Name)
	ix.Subject = Subject{LockName: lock, Placement: placement, Table: ix.Table, Index: ix}
	ix.ID = viewstate.IndexID(ix.String())
	return nil
}

// Use returns a value of the index, with its lock. value must be addressable.
func (ix *Index) Use(value reflect.Value) (Use, error) {
	text, err := ix.values.Text(value)
	if err != nil {
		return Use{}, Invalid(fmt.Errorf("index %s: %w", ix, err))
	}
	u := Use{Of: &ix.Subject, Key: text, Lock: ix.Subject.Lock(value, text)}
	if ix.Spread {
		u.Home = ix.Home(value)
	}
	return u, nil
}

// Bound returns the lowest position of the members that sort at order or later. order must be
// addressable. It is a key, unless the index has an OrderType.
func (ix *Index) Bound(order reflect.Value) (string, error) {
	var position []byte
	var err error
	if ix.order != nil {
		position, err = ix.order.AppendSorted(nil, order)
	} else {
		var key string
		if key, err = ix.Table.Rows.Key(order); err == nil {
			position = ix.Table.Rows.AppendSortedKey(nil, key)
		}
	}
	if err != nil {
		return "", Invalid(fmt.Errorf("a bound of the index %s: %w", ix, err))
	}
	return string(position), nil
}

// Entry returns the entry of a row, which may be missing. A row for which it fails is no member. No
// decision can write such a row, but it may be older than the index.
func (ix *Index) Entry(key string, row rowtype.Row) (e Entry, err error) {
	if row == rowtype.Missing {
		return Entry{}, nil
	}
	defer func() {
		if v := recover(); v != nil {
			e = Entry{}
			err = fmt.Errorf("the function of the index %s, for the key %.100q: panic: %v", ix, key, v)
		}
	}()
	value, order, member, err := ix.Compute(key, row)
	if err != nil || !member {
		return Entry{}, err
	}
	if e.Use, err = ix.Use(value); err != nil {
		return Entry{}, err
	}
	position := make([]byte, 0, 64)
	if ix.order != nil {
		if position, err = ix.order.AppendSorted(position, order); err != nil {
			return Entry{}, Invalid(fmt.Errorf("the order of the index %s: %w", ix, err))
		}
	}
	if len(position) > OrderMax {
		return Entry{}, Invalid(fmt.Errorf("the order of the index %s has more than %d bytes", ix, OrderMax))
	}
	position = ix.Table.Rows.AppendSortedKey(position, key)
	// Two services in one database may have tables with the same locks. The ID keeps their entries apart.
	e.Position = string(binary.BigEndian.AppendUint32(position, uint32(ix.ID)))
	return e, nil
}

// Move is what a transaction does to one row's entry in one index.
type Move struct {
	Index    *Index
	Key      string // of the row
	From, To Entry
}

// Unread stands for the old value of a row that was replaced without being read. The table then has
// only indexes with ByKey, which don't look at it.
const Unread rowtype.Row = "\x01"

// Move returns what a change of a row does to its entry. The error is that of the new row.
func (ix *Index) Move(key string, before, after rowtype.Row) (Move, error) {
	m := Move{Index: ix, Key: key}
	var err error
	m.To, err = ix.Entry(key, after)
	if before == after || ix.ByKey && before != rowtype.Missing && after != rowtype.Missing {
		m.From = m.To
	} else {
		m.From, _ = ix.Entry(key, before) // a row that fails is no member, so that it can be repaired
	}
	return m, err
}

// Locked appends the values whose locks the writer must take. A list has only the lock of its group,
// so any change of a member takes that. The reader of a unique value locks the row, too.
func (m *Move) Locked(to []Use) []Use {
	same := m.From.Use == m.To.Use
	if same && m.Index.Unique {
		return to
	}
	if m.From.Member() && !same {
		to = append(to, m.From.Use)
	}
	if m.To.Member() {
		to = append(to, m.To.Use)
	}
	return to
}

// Repeatable reports whether the index's function gives the same entry when it gets the new row again.
func (m *Move) Repeatable(after rowtype.Row) bool {
	again, err := m.Index.Entry(m.Key, after)
	return err == nil && again == m.To
}

// Claims reports whether the row takes a unique value that it did not have.
func (m *Move) Claims() bool { return m.Index.Unique && m.To.Member() && m.From.Use != m.To.Use }
