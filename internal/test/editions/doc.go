// Package editions tests views with handlers while several releases of a program run: the rules of both
// editions, what a view remembers about kinds, and the commands that repair such a view.
package editions
