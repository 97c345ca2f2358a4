package network

import (
	"crypto/rand"
	"fmt"
	"os"
	"regexp"
	"strings"
)

// A server's address is NAME:relay, or NAME@HOST:PORT if it also listens.
const relaySuffix = ":relay"

// Rank says when a process owns partitions. Its name begins with it.
type Rank string

// The ranks, from the highest.
const (
	Instance Rank = ""
	Spare    Rank = "spare." // only while no instance can
	Last     Rank = "last."  // only while neither can; its address has owner=last
	Guest    Rank = "guest." // only while no other runs
)

// GivesWayTo reports whether a running server leaves its partitions to one of another rank. A guest stops its server instead.
func (r Rank) GivesWayTo(other Rank) bool {
	if r == Last {
		return other == Instance || other == Spare
	}
	return r == Spare && other == Instance
}

var hostLabel = regexp.MustCompile(`^[A-Za-z0-9_-]{0,36}`)

// newName returns a name that tells an operator the machine and the process ID, and that no other process gets.
func newName(rank Rank) string {
	host, _ := os.Hostname()
	return fmt.Sprintf("%s%s-%d-%.10s", rank, hostLabel.FindString(host), os.Getpid(), strings.ToLower(rand.Text()))
}

// SameProcess reports whether a server has the host and the process ID of an instance in a heartbeat.
func SameProcess(server, instance string) bool {
	host, rest, _ := strings.Cut(instance, ":")
	pid, _, _ := strings.Cut(rest, ":")
	return strings.HasPrefix(server, fmt.Sprintf("%s%s-%s-", RankOf(server), hostLabel.FindString(host), pid))
}

// RankOf returns the rank in a server's name.
func RankOf(name string) Rank { return Rank(name[:strings.Index(name, ".")+1]) }

// Direct returns the host:port in a server's address, or "" if only the relay reaches the server.
func Direct(address string) string {
	_, hostPort, _ := strings.Cut(address, "@")
	return hostPort
}

// NameIn returns the name in a server's address.
func NameIn(address string) string {
	name, _, _ := strings.Cut(strings.TrimSuffix(address, relaySuffix), "@")
	return name
}
