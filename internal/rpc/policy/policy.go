// Package policy says which names may do what. A file gives each name its roles:
//
//	certificates:
//	  server:   {member: true}
//	  operator: {admin: true, read: all}
//	  billing:  {read: all, append: [0, 4-7]}
//	tokens:
//	  shop:     {sha256: 9f86d081…, read: all, append: 0, reports: [seats/taken, sales/*]}
//
// Everything else is denied. A certificate may have several names, and has the roles of all of them.
// A token has only its own roles, even if a certificate has the same name.
//
// The package knows no transport. Its user finds out which names a caller has proved, and which
// roles a request needs. Package guard does that for gRPC, and package access for HTTP.
package policy

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Roles is a set of roles.
type Roles uint8

// The roles. None of them includes another one.
const (
	Read    Roles = 1 << iota // reads and follows partitions
	Append                    // appends to partitions
	Admin                     // looks at the cluster and changes it
	Member                    // is a server of the cluster
	Reports                   // reads and follows reports through a gateway

	Any = Read | Append | Admin | Member | Reports
)

// String returns the roles as the file names them, such as "read or append".
func (r Roles) String() string {
	var names []string
	for i, name := range [...]string{"read", "append", "admin", "member", "reports"} {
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
	// With Report, which is SINK/VIEW, only the role Reports counts, and only if it is for that report.
	Report string
}

// In returns the need for a role in one partition.
func (r Roles) In(p txn.Partition) Need { return Need{Roles: r, InPartition: true, Partition: p} }

// everywhere is a partition that only the word all includes.
const everywhere = math.MinInt32

// InAll returns the need for a role in all partitions.
func (r Roles) InAll() Need { return r.In(everywhere) }

// Policy is what a file says. It never changes. Use [Parse] to make one.
type Policy struct {
	grants map[string]grant // by canonical name
	tokens map[digest]token
}

// grant is the roles of one name.
type grant struct {
	roles        Roles
	read, append partitions
	reports      reports
}

// partitions is a set of partitions.
type partitions []span

type span struct{ first, last txn.Partition }

func (all partitions) has(p txn.Partition) bool {
	return slices.ContainsFunc(all, func(s span) bool { return s.first <= p && p <= s.last })
}

func (g grant) meets(n Need) bool {
	roles := g.roles & n.Roles
	if n.Report != "" {
		return g.reports.has(n.Report)
	}
	if !n.InPartition {
		return roles != 0
	}
	return roles&(Admin|Member) != 0 || roles&Read != 0 && g.read.has(n.Partition) || roles&Append != 0 && g.append.has(n.Partition)
}

// Caller is somebody who has proved some names, or has shown a token. Use [NewCaller] or
// [Policy.Bearer] to make one.
type Caller struct {
	names []string
	token *digest // nil for a certificate
}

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

// Proof returns what the caller has shown: "certificate" or "token".
func (c Caller) Proof() string {
	if c.token != nil {
		return "token"
	}
	return "certificate"
}

// Check returns a *[DeniedError] unless the caller has what it needs.
func (p *Policy) Check(c Caller, n Need) error {
	if !p.Allows(c, n) {
		return &DeniedError{Caller: c, Need: n}
	}
	return nil
}

// Allows reports whether the caller has what it needs.
func (p *Policy) Allows(c Caller, n Need) bool {
	if c.token != nil {
		return p.tokens[*c.token].meets(n)
	}
	return slices.ContainsFunc(c.names, func(name string) bool { return p.grants[name].meets(n) })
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
	case e.Need.Report != "":
		lacks += fmt.Sprintf(" for %.150q", e.Need.Report)
	case e.Need.InPartition && e.Need.Partition == everywhere:
		lacks += " for all partitions"
	case e.Need.InPartition:
		lacks += fmt.Sprintf(" for partition %d", e.Need.Partition)
	}
	return fmt.Sprintf("the %s for %s %s; use another one, or add the role to the file of --policy", e.Caller.Proof(), e.Caller, lacks)
}
