// Package guards tests that transaction contexts refuse the mistakes of a program: missing locks, reused keys, events
// that can't be applied, and tables that break the view's guarantees.
package guards
