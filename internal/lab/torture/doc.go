// Package torture runs a whole cluster, breaks it again and again, and then tries to prove that a
// promise was broken.
//
// The cluster, its ZooKeeper and its clients are real processes of this machine (package
// localcluster). They reach each other through links that can be cut, delayed or half open. Clients
// append transactions with locks, write down every answer (package callers), and apply the log to a
// view of their own.
//
// The seed decides the faults: their order, their targets and how long each of them lasts. What the
// processes do at that moment depends on the machine. So the same seed makes the same faults, and
// not the same run.
//
// Some faults need a healthy cluster, and nothing else happens meanwhile. Together with others, some of
// them would destroy a majority of the copies, which no log survives: a wiped disk, or metadata that is
// set back. Others check a promise that holds only if nothing else is broken. For example, appends go on
// and no partition moves while ZooKeeper is stopped. Before and after such a fault, everything must become
// healthy, by itself or by the commands that waltz cluster status prints. If it does not, the run has
// failed.
//
// All files are in one folder. Only processes that the run has started are touched.
package torture
