// Package assign decides which server owns which partition. It is pure: ticks, answers and the
// servers' entries in the metadata come in, and reports and assignments come out.
//
// It has three steps. Each server keeps a [Contact] for each storage and each other server, and
// writes their states into its entry: that is its report. [Assess] turns the reports of all into
// the [State] of each server for each partition. [Next] computes the assignment from that.
//
// Nobody acts on a suspicion of its own, but only on what is in the metadata. So all servers come
// to the same result, and agree on the controller, even the one that is suspected. Two servers that
// both act as the controller for a moment write the same. The one exception is an address that
// refuses connections: see [Living].
//
// A false suspicion costs a short pause, and nothing else. Only the store session decides who may
// append (I3).
//
// The rules of the assignment, the most important first:
//
//   - Every partition has an owner that is running and not being stopped, if there is one.
//   - An owner that is Unreachable or CutOff loses the partition, if a server in a better state
//     reaches its storages. So nothing moves while nobody can serve.
//   - Any other move goes to a server that is Able, or that is on Probation for the same reason
//     as the owner.
//   - A partition is on the first of the operator's choices that these rules allow.
//   - No server has two partitions more than another, except for the ones that operators
//     want there.
//   - As few partitions move as possible.
//   - A server that can't reach the metadata keeps the partitions that it has open, and gets no
//     others. It would not hear of them, and could not open them.
package assign
