// Package model describes what a service declares: kinds of transactions, the tables and entities
// that they change, where these are placed, and the locks with which a transaction is signed. It
// calls the application's functions, and does no I/O.
//
// The other parts of a service share this vocabulary. Package service gives it Go types.
package model
