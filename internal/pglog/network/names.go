package network

import (
	"crypto/rand"
	"fmt"
	"os"
	"regexp"
	"strings"
)

// A server's address is NAME:relay, or NAME@HOST:PORT if it also listens.
const (
	relaySuffix = ":relay"
	guestPrefix = "guest."
)

var hostLabel = regexp.MustCompile(`^[A-Za-z0-9_-]{0,44}`)

// newName returns a name that tells an operator the machine, and that no other process gets.
func newName(guest bool) string {
	host, _ := os.Hostname()
	name := fmt.Sprintf("%s-%.10s", hostLabel.FindString(host), strings.ToLower(rand.Text()))
	if guest {
		return guestPrefix + name
	}
	return name
}

// IsGuest reports whether a server's name is that of a process that serves only while no instance does.
func IsGuest(name string) bool { return strings.HasPrefix(name, guestPrefix) }

// Direct returns the host:port in a server's address, or "" if only the relay reaches the server.
func Direct(address string) string {
	_, hostPort, _ := strings.Cut(address, "@")
	return hostPort
}

func nameIn(address string) string {
	name, _, _ := strings.Cut(strings.TrimSuffix(address, relaySuffix), "@")
	return name
}
