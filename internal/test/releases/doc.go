// Package releases tests views with handlers while several releases of a program run: when a view waits,
// what it remembers about kinds, and the commands that repair such a view.
package releases
