// Package contexts is a drill for programs with transaction contexts and handlers of their own. Two services, one on
// PostgreSQL and one on MariaDB or MySQL, spend the money of the same wallets. Each has two instances of the program
// in the folder wallet. Under load, they go through deploys, rollbacks, rebuilds, bad events and kills. A sink reads
// the same log, and a third team keeps adding kinds with locks, which the others ignore by their prefix. Events become
// void before and after readers have applied them. Dumps of the tables and a backup of the log are restored.
//
// After each step, waltz status must be green, and the tables and decisions must agree with a model. The model knows
// only the answers that callers got, and what the operator did. If a step turns the status bad, the operator does
// what the status prints.
//
// A second drill runs goose's migrations beside two instances of a program with contexts, or of a service: about
// twenty kinds of DDL for each system, and the manual's recipes for changing a view. Its model judges what each
// decision has read, whether it was committed or declined. No request may fail.
//
// A third one changes the rows of contexts and of values in a migration. Then it kills the database in a commit, and
// promotes a standby that lacks the last batches.
//
// A seed repeats the steps, but not the timing of the requests:
//
//	scripts/test.sh -v ./internal/test/contexts -seed 7 -steps 100
package contexts
