// Package sim tests the applier by seeded simulation. Two instances of the real applier and of
// package memory run on a model of a database that loses commits, gives unknown outcomes, and leaves
// pools on stale or silent servers. docs/internals/simulation.md says how to run it.
//
// Time is virtual (testing/synctest). Every call of the database or the log blocks until the scheduler
// releases it, and the scheduler releases one call when all goroutines are blocked. So a seed decides the
// order of the calls and the faults between them. It replays, except with the race detector.
package sim
