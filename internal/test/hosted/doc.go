// Package hosted runs the billing example on local models of the providers in docs/operating/postgresql.md.
// Its processes are real, and have no superuser.
package hosted
