// Package sim tests the protocol of docs/internals/replication.md by simulation. It runs many random
// schedules, breaks something in each of them, and checks the rules after every step.
//
// A schedule is one partition with 3 to 7 storages, up to 3 servers that all want to own
// it, the cluster's metadata, and clients that append and subscribe. In about half of the
// schedules, the servers share the partition by an assignment. The simulator decides which
// message arrives next, which disk syncs, and what breaks. It uses the real [session.Leader]
// and [session.ReplicaState], the real [flow.Flow], the real [sequencer.Sequencer], and the
// real rules of package assign. It models the calls, goroutines and files around them.
//
// # What can go wrong
//
//   - A message is lost, delayed, repeated, or arrives before an earlier one. Appends to
//     one storage arrive in order, as on a stream. But the stream can break and be opened
//     again.
//   - A storage crashes. It keeps what was synced, and perhaps some more. Its disk can
//     also be wiped, or replaced by an older copy.
//   - A storage has too much to do, or its disk is full. It says so at once, by its answer,
//     or not at all. Then it falls behind, and gets what it lacks from the others.
//   - A server crashes, is cut off, or is slow while another one claims a session.
//   - The entry of a server vanishes from the metadata while the server lives, or stays
//     there for a while after it has died. Servers don't answer each other. Several of them
//     act as the controller, or it dies halfway.
//   - An attempt rests on others, and arrives before them or long after them. One of the servers
//     may speak an older protocol, which has no such attempts.
//   - Servers raise the local start at any time, so replicas that are behind can't be copied to.
//   - A compare-and-set takes effect, but its answer is lost.
//   - The operator wants other replicas, or assigns the partition to another server.
//     While the newcomers get their copy, they crash, lose their disks, and lose or
//     repeat messages. The change is given up, or followed by the next one. A session may
//     open on newcomers that are still behind.
//
// Some schedules concentrate on one kind of trouble: on newcomers, on old copies of the
// metadata, on two names that lead to the same storage, or on majorities that are lost,
// so that the operator makes a forced recovery. Such a recovery may lose only what its
// report says. After it, all rules must hold again.
//
// # What is checked
//
// After every step, the simulator checks the invariants I1 to I6 of ARCHITECTURE.md and
// the rules P1 to P7 and P10 of docs/internals/simulation.md, as far as the step can have broken them.
//
// # Seeds
//
// The seed determines the whole schedule. All actions are drawn from it. An action is a
// number that has a meaning in every state, for example "deliver the 7th message that is
// under way". So every list of actions is a schedule. This makes it easy to shrink a
// schedule that has failed: leave out actions as long as the rest still fails.
//
// # Lost disks
//
// Any number of disks may be lost at any time. A wiped disk gets another incarnation, and
// an older copy of a disk is behind the metadata. So both count as absent until they have
// what they need. The partition may stay closed because of that, but no record is lost.
//
// There is one exception: an older state of a disk from the same session. Nobody can
// notice it from outside. Only the schedules of the kind "disaster" do this. They check
// only that no replica drops what it knows to be committed.
package sim
