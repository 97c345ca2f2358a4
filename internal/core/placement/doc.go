// Package placement decides which storages hold the replicas of each partition. It
// only computes plans and changes nothing. The same storages and targets always
// give the same plan. A storage that does not answer keeps its replicas until the
// operator drains or removes it.
//
// These are the rules. An earlier rule wins over a later one.
//
//  1. Every partition has the wanted number of replicas. If there are fewer
//     storages than that, it has one on each of them.
//  2. The replicas of a partition are in different groups, as far as possible.
//  3. All storages have the same number of replicas, give or take one, as far as
//     the groups allow.
//  4. Nothing moves without need.
//
// Rule 3 is met exactly. A plan is balanced if there is no chain of moves from a
// storage to another one that has at least two replicas fewer. (Harvey, Ladner,
// Lovász and Tamir 2006, "Semi-matchings for bipartite graphs and load balancing",
// prove this.) So [Plan] carries out such chains, the cheapest first, until there
// are none left. Fixed quotas would be simpler, but with groups of different sizes
// there is no formula for them.
package placement
