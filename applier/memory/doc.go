// Package memory lets transaction contexts decide on values that are in memory. Such a decision
// asks no database, and is as exact as one that reads the tables. Package [applier/service] uses
// this package by itself.
//
// A [View] stands between the contexts and the view in SQL, and is a txcontext.View itself:
//
//	log ──► View: values as of position h ──────────► contexts
//	 │        ▲                                          │
//	 │        └── reads what is missing                  │ append, decided at h
//	 └──► applier ──► tables as of mark s ≤ h            ▼
//	                                                    log: refuses what is out of date
//
// You describe each kind of thing that is decided on with an [Entity], and say which entities a
// transaction changes. Package applier/service does this for you.
//
// # Why a decision is exact
//
// A value comes from the tables, as of their mark s. The view remembers what the last transactions have
// changed, so it knows whether one after s has changed this value. If one has, there are two cases.
// With [Entity.Becomes], the view computes the new value. With [Entity.Changed], it waits until the
// tables have the change and reads the value again. So the value is as of h.
//
// While a context runs, the log goes on. If an entity changes after the context has begun, and the
// context then reads it, the context begins again at the new position. So everything that it reads is
// of one moment.
//
// The transaction is appended with the position h. If another one has taken one of its locks
// after h, the log refuses it (I5). So a view that is behind costs a repetition, and never a
// wrong decision.
//
// # Busy entities
//
// If transactions with Changed arrive faster than the tables apply them, the value as of h is never known. So a
// load waits only until the tables have what was committed before it. If the entity has changed again, the
// context begins again at the tables' mark s, with values that are read for it alone from one snapshot. These are
// all that its earlier executions have loaded or found changed. Other values still come from the memory, unless
// they have changed after s. The transaction is appended with the position s, so the log judges it as any other.
//
// s is never below the position of the context's first execution, so a reader does not go back. Readers that
// can read the tables themselves use [View.Peek], which gives up instead.
//
// # What can be wrong
//
// The log can't see a wrong value. A value is wrong if a transaction changes an entity and does not say
// so, or if Becomes computes something else than the handler writes. So the view compares values with
// the tables at random, and logs an error if they differ. It also logs an error if a transaction has
// changed an entity without its lock.
//
// The tables can be the ones that are wrong. With Options.KeyExpired, a difference makes the view look up the
// idempotency keys of the last transactions that have changed the entity. A missing key proves that the tables
// have skipped a transaction. The view then ends, and has the database record it, so that all instances stop.
//
// # Dead letters
//
// If the tables lack a transaction because it could not be applied, decisions on the entities that it
// changes are refused with a *txcontext.IncompleteError. All others go on. Until the applier has
// tried to apply the transaction, nobody knows that it can't be applied, and decisions count it.
//
// # Newer releases
//
// A newer instance may apply a transaction whose kind or fields this release does not know. The view then
// forgets all values of the partition, and reads them from the tables once these have the transaction.
//
// # Bounds
//
// Values and idempotency keys use a limited amount of memory. When it is full, values that were not read lately
// make room. Readers that decide nothing use [View.Look], which never replaces a value that contexts need.
//
// Contexts don't wait for the tables, unless these are more than some thousand transactions behind.
//
// One read of the tables may take ten seconds. Then it is canceled, and repeated for those whose context has not ended. So a
// context can outlast a migration or a wait for a newer release, as it does without the memory.
//
// # Idempotency keys
//
// The view knows the keys of the transactions that it remembers. For older ones it asks the tables, once
// for a context, and together with other contexts. The answer "none up to mark s" holds as long as the view
// remembers everything after s. In a service, keys share their round trip with rows.
//
// Most keys are new. A Bloom filter of all keys tells that without asking. It is filled in the
// background, by a few keys for each lookup, and is dropped if there are too many.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package memory
