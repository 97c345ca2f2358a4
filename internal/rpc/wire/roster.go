package wire

import (
	"strconv"

	"google.golang.org/grpc/metadata"
)

// Roster comes in the headers of an answer to Describe, if the server is one of several.
type Roster struct {
	// Changes is the sum of all partitions' generations. Of two answers, the one with more
	// changes has the newer owners. It is -1 if the server does not say.
	Changes int64
	// Servers has the addresses of the running servers, also of those that own nothing.
	Servers []string
}

const (
	headerChanges = "waltz-owner-changes"
	headerServers = "waltz-servers-bin"
	rosterMax     = 64
)

// Header returns the roster as headers.
func (r Roster) Header() metadata.MD {
	return metadata.MD{headerChanges: {strconv.FormatInt(r.Changes, 10)}, headerServers: r.Servers[:min(len(r.Servers), rosterMax)]}
}

// RosterOf reads a roster from headers.
func RosterOf(header metadata.MD) Roster {
	servers := header.Get(headerServers)
	r := Roster{Changes: -1, Servers: servers[:min(len(servers), rosterMax)]}
	for _, text := range header.Get(headerChanges) {
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			r.Changes = n
		}
	}
	return r
}
