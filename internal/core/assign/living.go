package assign

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

// Server is a living server.
type Server struct {
	metadata.Server
	Away bool            // its entry in the metadata has vanished, but it answers
	Open []txn.Partition // what it has open, if it is away; it could open nothing else

	// These are set by [Assess].
	Reports bool    // it makes reports, and follows those of the others
	Peers   State   // what the other servers say of it: Able, Probation or Unreachable
	Storage []State // by partition, what it says of the storages; nil if it is Able for all
}

// Living returns the living servers, sorted by name. Self is the server that asks.
//
// A server whose entry is there may have died a moment ago. Deserted reports whether the
// machine at an address says that nobody listens there. And a server whose entry has vanished
// may still live: its connection to the metadata was lost, or the metadata was away for so long
// that it forgot all entries. Answers reports whether a server answers, and which partitions it has
// open. It is asked only about servers that own partitions.
func Living(self metadata.Server, entries []metadata.Server, a metadata.Assignment,
	deserted func(address string) bool, answers func(address string) ([]txn.Partition, bool),
) []Server {
	var living []Server
	for _, s := range entries {
		if s.Name == self.Name || !deserted(s.Address) {
			living = append(living, Server{Server: s})
		}
	}
	owns := map[string]bool{}
	for _, o := range a.Partitions {
		owns[o.Server] = true
	}
	for name, address := range a.Servers {
		there := slices.ContainsFunc(entries, func(s metadata.Server) bool { return s.Name == name || s.Address == address })
		if !owns[name] || there {
			continue
		}
		if open, ok := answers(address); ok {
			living = append(living, Server{Server: metadata.Server{Name: name, Address: address}, Away: true, Open: open})
		}
	}
	slices.SortFunc(living, func(a, b Server) int { return strings.Compare(a.Name, b.Name) })
	return living
}

// Controls reports whether a server is the controller. That is the first one that can reach the
// metadata and is not Unreachable. If all are, it is the first of them.
//
// A server that makes no reports knows nothing of that. It is the controller if and only if it is
// the first, and the others go along with that.
func Controls(self metadata.Server, living []Server) bool {
	i := slices.IndexFunc(living, func(s Server) bool { return !s.Away })
	if i >= 0 && living[i].Reports {
		i = max(i, slices.IndexFunc(living, func(s Server) bool { return s.Reports && s.Peers != Unreachable }))
	}
	return i >= 0 && living[i].Name == self.Name && living[i].Address == self.Address
}

// Duty returns whether a server should own a partition. If so, it also returns the address of
// the server that hands the partition over, or "" if there is none.
func Duty(self metadata.Server, p txn.Partition, a metadata.Assignment, living []Server) (owns bool, from string) {
	if int(p) >= len(a.Partitions) {
		return false, "" // nothing was assigned yet
	}
	o := a.Partitions[p]
	if o.Server != self.Name || a.Servers[o.Server] != self.Address {
		return false, ""
	}
	if slices.ContainsFunc(living, func(s Server) bool { return s.Name == o.From && s.Peers != Unreachable }) {
		from = a.Servers[o.From]
	}
	return true, from
}
