package session

import "errors"

// The reasons why a session ended, was not opened, or goes on without a replica.
var (
	// ErrReassigned: M has a higher generation than the server's assignment, so another
	// server owns the partition now.
	ErrReassigned = errors.New("partition was assigned to another server")
	// ErrFenced: another server has claimed a session, or a replica has promised a higher
	// one.
	ErrFenced = errors.New("another session took over")
	// ErrChanged: somebody else has changed M, or the answer to our own change was lost.
	// Claim a new number.
	ErrChanged = errors.New("partition's metadata changed")
	// ErrMetadataOld: storages have promised or installed a session that M never gave out.
	// So M is an old copy, for example from a backup, or another server works on a copy. No
	// session may open before an operator has brought M up to date. See
	// [PartitionState.Renew].
	ErrMetadataOld = errors.New("metadata is older than the storages")
	// ErrSourceLost: the replica with the chosen log failed before the session was open.
	// There is only one choice for each session (rule 2), so claim a new number.
	ErrSourceLost = errors.New("replica with the chosen log was lost")
	// ErrRolledBack: the only member has lost what it had acknowledged in this session, for example
	// in a failover of its database. The next session gives the lost IDs a new stamp.
	ErrRolledBack = errors.New("the only replica has lost what it had acknowledged")
	// ErrNoMajority: every replica has answered, and too few can take part, because their
	// disks were wiped or set back, for example. An operator must decide what to do.
	ErrNoMajority = errors.New("no majority of members has kept its log")
	// ErrNoTarget: M names no storage that should have the partition.
	ErrNoTarget = errors.New("partition has no target storages")
	// ErrForeignData: a replica has records of a partition that is new in the metadata, or
	// it reports a state that no replica can have.
	ErrForeignData = errors.New("replica holds records that the metadata does not know of")
	// ErrOneReplica: the same replica has answered for two storages, for example because
	// both names lead to one process. It takes part under one of the names.
	ErrOneReplica = errors.New("two storages have the same replica")
	// ErrGivenUp: a replica has committed records that the session's log does not have,
	// because an operator gave them up in a forced recovery. The replica never drops
	// committed records, so it can't take part until an operator resets it.
	ErrGivenUp = errors.New("it holds committed records that were given up by a forced recovery")
	// ErrNoSource: no member can give a replica the records that it lacks now.
	ErrNoSource = errors.New("no replica to copy from")
	// ErrOtherLog: a storage returned records that are not in the session's log. Most
	// likely an older state of its disk was restored after the storage was opened.
	ErrOtherLog = errors.New("storage has another log than the session")
	// ErrWiped: a replica is not the one that M remembers, or has lost a session that it
	// had installed. It has no vote.
	ErrWiped = errors.New("replica was wiped or rolled back")
)

// ErrNoReplica is a storage's answer if it has no replica of the partition.
var ErrNoReplica = errors.New("no replica of the partition")

// ErrFull is a storage's answer if its disk has no room for a message. Nothing was changed.
// The same message can be sent again until there is room.
var ErrFull = errors.New("disk is full")

// ErrBusy is the answer if too many bytes already wait for a storage. Nothing was changed.
// The same message can be sent again in a moment.
var ErrBusy = errors.New("too many bytes are waiting for the storage")

// ClaimAnew reports whether the server should try again with a new session number after a
// session ended with err. The server must still own the partition.
func ClaimAnew(err error) bool { return errors.Is(err, ErrChanged) || errors.Is(err, ErrSourceLost) }

// NeedsOperator reports whether a replica that can't take part because of err stays so
// until an operator does something about it.
func NeedsOperator(err error) bool {
	return errors.Is(err, ErrGivenUp) || errors.Is(err, ErrForeignData) || errors.Is(err, ErrOneReplica)
}
