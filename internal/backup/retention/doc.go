// Package retention has the rules by which a log's [metadata.Retention] is set, changed and
// recovered. Operators' commands and embedded logs share them. It trims nothing: servers do that.
//
// # The rules
//
//   - A limit without an archive discards transactions. Only a new log can get one, so a forgotten
//     archive never deletes anything.
//   - Every trimmed transaction stays readable. So an archive can't be removed once something is
//     trimmed. An archive that is replaced becomes an earlier one, unless the others have all
//     trimmed transactions.
//   - One survey judges what archives have: packs without a hole up to the local starts. Earlier
//     archives are dropped only if the present one passes it alone.
//   - Only an operator gives up transactions that no archive has, by naming their number. They
//     become holes. Or the partition begins above the last of them, and a new archive begins there.
//   - An earlier archive is never read beyond what it shares with the log.
//   - Every change of a served log claims a session in each partition. Only a session shows that a
//     copy of the metadata is old, and servers must not follow an old limit or archive.
//
// # Changing the archive of a log that is served
//
// A server may be about to raise a local start because of a pack in the old archive. So a change
// takes four steps:
//
//  1. It stores the old retention without its limit.
//  2. It claims a session in each partition. A server raises a start by compare-and-set within its
//     session, and reads the retention in that session. So no start can rise any more.
//  3. It reads the starts, which say what the old archive is needed for.
//  4. It stores the new retention.
//
// If it is interrupted, the log has its old archive and no limit, so it keeps too much.
package retention
