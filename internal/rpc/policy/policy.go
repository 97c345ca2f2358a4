// Package policy says which names may do what. A file gives each name its roles:
//
//	certificates:
//	  server:   {member: true}
//	  operator: {admin: true, read: all}
//	  billing:  {read: all, append: [0, 4-7]}
//
// Everything else is denied. A caller may have several names, and has the roles of all of them.
//
// The package knows no transport. Its user finds out which names a caller has proved, and which
// roles a request needs. Package guard does that for gRPC.
package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/txn"
)

// Roles is a set of roles.
type Roles uint8

// The roles. None of them includes another one.
const (
	Read   Roles = 1 << iota // reads and follows partitions
	Append                   // appends to partitions
	Admin                    // looks at the cluster and changes it
	Member                   // is a server of the cluster

	Any = Read | Append | Admin | Member
)

// String returns the roles as the file names them, such as "read or append".
func (r Roles) String() string {
	var names []string
	for i, name := range [...]string{"read", "append", "admin", "member"} {
		if r&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, " or ")
}

// Need is what a request needs: one of some roles.
type Need struct {
	Roles Roles
	// With InPartition, the roles Read and Append count only if they are for Partition.
	InPartition bool
	Partition   txn.Partition
}

// In returns the need for a role in one partition.
func (r Roles) In(p txn.Partition) Need { return Need{Roles: r, InPartition: true, Partition: p} }

// Policy is what a file says. It never changes. Use [Parse] to make one.
type Policy struct {
	grants map[string]grant // by canonical name
}

// grant is the roles of one name.
type grant struct {
	roles        Roles
	read, append partitions
}

// partitions is a set of partitions.
type partitions []span

type span struct{ first, last txn.Partition }

func (all partitions) has(p txn.Partition) bool {
	return slices.ContainsFunc(all, func(s span) bool { return s.first <= p && p <= s.last })
}

func (g grant) meets(n Need) bool {
	roles := g.roles & n.Roles
	if !n.InPartition {
		return roles != 0
	}
	return roles&(Admin|Member) != 0 || roles&Read != 0 && g.read.has(n.Partition) || roles&Append != 0 && g.append.has(n.Partition)
}

// Caller is somebody who has proved some names. Use [NewCaller] to make one.
type Caller struct{ names []string }

// NewCaller returns the caller with these names.
func NewCaller(names ...string) Caller {
	c := Caller{names: make([]string, len(names))}
	for i, name := range names {
		c.names[i] = canonical(name)
	}
	return c
}

// String returns the names of the caller, for people.
func (c Caller) String() string { return strings.Join(c.names, ", ") }

// Check returns a *[DeniedError] unless the caller has what it needs.
func (p *Policy) Check(c Caller, n Need) error {
	for _, name := range c.names {
		if p.grants[name].meets(n) {
			return nil
		}
	}
	return &DeniedError{Caller: c, Need: n}
}

// DeniedError says that a caller lacks a role.
type DeniedError struct {
	Caller Caller
	Need   Need
}

func (e *DeniedError) Error() string {
	lacks := "lacks the role " + e.Need.Roles.String()
	switch {
	case len(e.Caller.names) == 0:
		return "the caller has shown no certificate"
	case e.Need.Roles == 0:
		return "no role allows this call"
	case e.Need.Roles == Any:
		lacks = "has no role"
	case e.Need.InPartition:
		lacks += fmt.Sprintf(" for partition %d", e.Need.Partition)
	}
	return fmt.Sprintf("the certificate for %s %s; use another one, or add the role to the file of --policy", e.Caller, lacks)
}
