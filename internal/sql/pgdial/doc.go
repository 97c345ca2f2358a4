// Package pgdial makes all connections of views and logs to PostgreSQL. They notice a dead machine, follow the primary,
// get the current password, and fail with errors of one line.
//
// Each part of a process opens a [Client]. The clients share as much as their configurations allow:
//
//	with the same                      they share
//	user, hosts and database           a connector: one limit (package connlimit)
//	password, TLS and hooks, too       a route: one watcher of the primary, and the pauses after refused logins
//	settings of their sessions, too    a pool
//
// A connection is lent for one SQL transaction at a time, and first gets the timeouts and the schema of its [Group].
// Behind a pooler nothing may stay in a session, so each transaction begins with [Conn.SetPath] instead.
//
// A capture needs sessions of its own, so it takes only a [Login].
package pgdial
