package appliertest

func guarantees[Tx, S any]() []guarantee[Tx, S] {
	type s = *suite[Tx, S]
	return []guarantee[Tx, S]{
		// Order and batches.
		{"everything is applied in order, in all partitions", s.inOrder},
		{"a batch handler gets transactions that follow each other", s.runs},
		{"unordered handlers get a whole batch at its end", s.unordered},
		{"several handlers of a header are called in order", s.compose},
		{"a batch is what arrived during the last commit", s.naturalBatches},
		{"a batch is bounded in transactions and bytes", s.boundedBatches},
		{"without a handler, only the business key is stored", s.skipUnknown},
		{"unknown headers stop the view if asked to", s.stopUnknown},
		{"a transaction of thousands of statements is atomic", s.large},
		{"partitions can change the same rows", s.sharedRows},

		{"the result does not depend on where batches end", s.splits},

		// Exactly once.
		{"an instance that is too late changes nothing", s.comesLate},
		{"several instances apply, and the view stays exact", s.race},
		{"an instance that has lost its lease does no harm", s.fenced},
		{"a lease passes on when its owner ends", s.leasePasses},
		{"an instance keeps its lease while it applies a long batch", s.leaseOutlastsBatches},
		{"a lease that was taken with a wrong clock ends", s.leaseOfTheFuture},
		{"transactions that the database has lost are applied again", s.setBack},
		{"an unknown commit outcome is read from the mark", s.unknownOutcome},
		{"a gap in the feed stops the view", s.gap},
		{"a gap between omitted transactions stops the view, too", s.gapBesideOmitted},
		{"a log that lost the view's mark stops the view", s.diverged},
		{"a damaged view can't be opened again", s.damaged},
		{"another log is refused, nothing is written", s.otherLog},
		{"a mark beyond the log's end is refused", s.ahead},
		{"a handler can't hide an error", s.swallowed},
		{"a handler can't run DDL or end the transaction", s.escapes},
		{"a handle can't be used after its handler has returned", s.leaked},
		{"a handler that panics rolls back", s.panics},
		{"each version of a view has its own marks", s.versions},

		// Errors.
		{"one bad transaction among many stops just before it", s.poisonStops},
		{"one bad transaction among many becomes a dead letter as quickly", s.poisonIsPassed},
		{"a bad transaction is found in a batch handler, too", s.poisonWithoutBlame},
		{"a dead letter moves with the mark", s.deadLetter},
		{"a transaction that can't be decoded is an error of the data", s.undecodable},
		{"trouble is retried, and nothing becomes a dead letter", s.retried},
		{"a batch that is too much for the database is divided", s.tooMuch},
		{"a wrong configuration stops the view, whatever the policy is", s.configuration},
		{"an error in a handler's own words keeps its class", s.reworded},
		{"too many dead letters stop the view", s.tooManyDead},
		{"more than ten dead letters in a row stop the view", s.tenInARow},
		{"PolicySkip leaves out a bad transaction and counts it", s.skipped},
		{"more than ten skipped transactions in a row stop the view", s.skippedInARow},
		{"an error of the first transaction after a change of Release stops the view", s.newRelease},
		{"values of rows are in dead letters, but never in logs", s.noValuesInLogs},

		// Dead letters.
		{"letters tell what an operator needs", s.listed},
		{"a retry applies, and makes the view complete", s.retry},
		{"a retry without a handler leaves the letter dead", s.retryWithoutHandler},
		{"an applier notices that a retry was asked for", s.askedFor},
		{"a retry that was asked for waits until somebody runs", s.askedWhileNobodyRuns},
		{"a retry does not take the lease", s.askedUnderLease},
		{"an unknown outcome of a retry is read from the letters", s.retryUnknownOutcome},
		{"several instances retry and apply, and everything is applied once", s.retriesRace},
		{"a discarded letter stays, with its reason", s.discarded},
		{"transactions with the keys of a dead letter wait, and a retry applies them in order", s.quarantine},
		{"after a retry of one letter, the transactions behind others still wait", s.quarantineRetriedInPart},
		{"after a discard, the transactions behind the letter are applied", s.quarantineDiscarded},
		{"quarantine is exact with several instances", s.quarantineRaces},
		{"letters change while the outcome of a step is unknown", s.quarantineUnknownOutcome},
		{"another instance does the step whose outcome is unknown", s.quarantineOfAnother},
		{"quarantine has a limit", s.quarantineIsBounded},
		{"a transaction whose keys are unknown stops the view", s.quarantineWithoutKeys},
		{"single transactions of a batch can wait", s.quarantineOfRuns},

		// View.
		{"a snapshot shows exactly its mark", s.snapshots},
		{"a snapshot finds the first transaction of a business key", s.keys},
		{"the view moves while all snapshots are taken", s.snapshotsAllTaken},
		{"WaitFor sees what any instance applied", s.waits},
		{"WaitFor says how far the view is", s.waitEnds},
		{"status and lag are right", s.status},
		{"Run ends with its context, Close waits for it", s.lifecycle},
	}
}
