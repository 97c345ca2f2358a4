package session

import "github.com/waltz-log/waltz/internal/base/txn"

// Event is something that a [Leader] must know. Its caller passes it to [Leader.Step].
type Event interface{ isEvent() }

// The events. An answer from a replica names its storage. Answers after Open also have the
// incarnation and start that answered.
type (
	// Told answers SendAsk. It has the sessions that a replica has promised and installed,
	// and the stamp of its last record. All are 0 if the storage has no replica of the
	// partition.
	Told struct {
		Storage             string
		Promised, Installed txn.SessionID
		Stamp               txn.SessionID
	}
	// Waited says that the storages have had enough time to answer the first SendAsk. The
	// Leader goes on without the others.
	Waited struct{}
	// Loaded answers LoadM with the current M. Draw must be a random number below
	// [DrawMax]. The Leader uses it if it claims a session next.
	Loaded struct {
		M    PartitionState
		Draw txn.SessionID
	}
	// Changed says that the last ChangeM succeeded.
	Changed struct{}
	// NotChanged says that the last ChangeM failed, or that its answer was lost.
	NotChanged struct{}
	// Promised answers SendOpen.
	Promised struct {
		Storage string
		Promise Promise
	}
	// Truncated answers SendTruncate.
	Truncated struct {
		Storage string
		Replica Identity
	}
	// Copied answers SendCopy. The replica's log now ends at Last.
	Copied struct {
		Storage string
		Replica Identity
		Last    txn.ID
	}
	// Installed answers SendInstall.
	Installed struct {
		Storage string
		Replica Identity
	}
	// Failed says that a storage refused a message or did not answer. The storage is not
	// used again before a Retry.
	Failed struct {
		Storage string
		Err     error
	}
	// Retry says that a failed storage should be tried again.
	Retry struct{ Storage string }
	// Touched says that somebody else may have changed M. For example, an operator may have
	// changed the target, or another server may have claimed a session. It may also come
	// without a change.
	Touched struct{}
	// Configure has the fields of a [Trim] that come from the log's retention. It may come at any
	// time. Without a Setting, it is ignored.
	Configure struct {
		Setting      []byte
		SegmentBytes int64
	}
	// Raise says that the records below Start need not stay on the replicas. If the log has an
	// archive, the caller must have read them back from it. See [Leader.Start].
	Raise struct{ Start txn.ID }
	// Trimmed answers SendTrim, with its Start and Revision.
	Trimmed struct {
		Storage  string
		Replica  Identity
		Start    txn.ID
		Revision int
	}
	// NotTrimmed says that a SendTrim without a Map should be sent again.
	NotTrimmed struct {
		Storage string
		Replica Identity
	}
)

func (Told) isEvent()       {}
func (Waited) isEvent()     {}
func (Loaded) isEvent()     {}
func (Changed) isEvent()    {}
func (NotChanged) isEvent() {}
func (Promised) isEvent()   {}
func (Truncated) isEvent()  {}
func (Copied) isEvent()     {}
func (Installed) isEvent()  {}
func (Failed) isEvent()     {}
func (Retry) isEvent()      {}
func (Touched) isEvent()    {}
func (Configure) isEvent()  {}
func (Raise) isEvent()      {}
func (Trimmed) isEvent()    {}
func (NotTrimmed) isEvent() {}

// Output is something that the caller of a [Leader] must do. Outputs must be carried out in
// the order in which the Leader returned them.
type Output interface{ isOutput() }

// The outputs.
type (
	// LoadM asks the caller to read M and to answer with Loaded.
	LoadM struct{}
	// ChangeM asks the caller to write M by compare-and-set, and to answer with Changed or
	// NotChanged. The expected version is the one that was last read or written (rule 1).
	ChangeM struct{ M PartitionState }
	// SendAsk asks a storage what its replica has promised. The answer is Told or Failed.
	SendAsk struct {
		Storage string
		Message Confirm // made by Ask
	}
	// SendOpen asks a replica to promise the session. The answer is Promised or Failed.
	SendOpen struct {
		Storage string
		Message Open
	}
	// SendTruncate asks a replica to drop records. The answer is Truncated or Failed.
	SendTruncate struct {
		Storage string
		Message Truncate
	}
	// SendCopy asks the caller to read the records First to Last from the storage From, and
	// to send them to Storage in a copy of Message. If they don't fit into one message, it
	// sends only the first ones. The answer is Copied or Failed. If From can't be read
	// while the session is being opened, the caller reports Failed for From, too.
	SendCopy struct {
		Storage     string
		From        string
		First, Last txn.ID
		Message     Copy // without records
	}
	// SendInstall asks a replica to install the session. The answer is Installed or Failed.
	SendInstall struct {
		Storage string
		Message Install
	}
	// SendTrim asks a replica to begin at the local start. The answer is Trimmed or Failed. If the
	// message has no Map, the replica still takes records, and the answer may be NotTrimmed.
	SendTrim struct {
		Storage  string
		Revision int // of the message's setting
		Message  Trim
	}
	// Opened says that the session is open. Everything up to High is committed, and the
	// first append follows it.
	Opened struct {
		High      txn.ID
		HighStamp txn.SessionID
	}
	// Ready says that a replica takes appends from now on. The first one must follow Last.
	Ready struct {
		Storage string
		Replica Identity
		Last    txn.ID
	}
	// Unfit tells the operator that a replica can't take part now, or that it has no vote
	// in the choice because it was wiped. Err has the reason. A Retry tries the replica
	// again.
	Unfit struct {
		Storage string
		Err     error
	}
	// Switchable says that the new replicas of Target have nearly the whole log, and that a
	// majority of Target can take part. If the server opens a new session on Target now
	// (see [Leader.Keep]), the pause is short. This session goes on until then.
	Switchable struct{ Target []string }
	// Ended is the last output: the session is over. Appends that were not committed may or
	// may not be lost, so they must not be answered as failed.
	Ended struct{ Err error }
)

func (LoadM) isOutput()        {}
func (ChangeM) isOutput()      {}
func (SendAsk) isOutput()      {}
func (SendOpen) isOutput()     {}
func (SendTruncate) isOutput() {}
func (SendCopy) isOutput()     {}
func (SendInstall) isOutput()  {}
func (SendTrim) isOutput()     {}
func (Opened) isOutput()       {}
func (Ready) isOutput()        {}
func (Unfit) isOutput()        {}
func (Switchable) isOutput()   {}
func (Ended) isOutput()        {}
