// Package failover is the failover drill: a service, a sink and a gateway run as real processes
// while their database fails over, and a replay of the log judges them. It has only tests. See
// README.md, beside this file.
package failover
