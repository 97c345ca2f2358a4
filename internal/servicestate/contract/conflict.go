package contract

import (
	"slices"
	"strconv"
	"strings"
)

// Conflict is a way in which the declarations of two services don't fit each other.
type Conflict struct {
	Sort   Sort
	Writer string // the service whose transaction or function it is
	Reader string
	Kind   string
	Part   string // the field, table, index or fence that the sort names
	Column string // that would differ, if it is known
	// Database names the reader's database, if the conflict is within one service.
	Database string

	// Certain means that the two services can't have worked together.
	Certain bool

	strict   bool // both builds list the kinds that they commit
	follower bool // it is the mistake of a follower, which must not hold up the writer
}

// Sort is the type of a [Conflict]. The values are part of the stored keys.
type Sort string

// The sorts.
const (
	MissingKind  Sort = "missing_kind"
	MissingField Sort = "missing_field"
	OtherType    Sort = "other_type"
	RemovedField Sort = "removed_field"
	NullField    Sort = "null_field"
	MissingTable Sort = "missing_table"
	MissingIndex Sort = "missing_index"
	OtherKey     Sort = "other_key"
	TableName    Sort = "table_name"
	KindName     Sort = "kind_name"
	SkippedKind  Sort = "skipped_kind"
	SkippedField Sort = "skipped_field"
	Earlier      Sort = "earlier_function"
	OtherResult  Sort = "other_result"

	UnwrittenField Sort = "unwritten_field"
)

const intended = "if the difference is intended, name the column in OwnColumns of its table"

// templates returns the text and the remedy of a sort. They may name the fields of a conflict.
func (s Sort) templates() (text, remedy string) {
	switch s {
	case MissingKind:
		return "{reader} lacks {kind}, with which {writer} changes {part}",
			"{reader} must declare the kind first, and keep it; once its old instances have stopped, {writer} can use the kind; " +
				"or, if the kind changes no shared column, {writer} declares it with OwnColumnsOnly"
	case MissingField:
		return "{reader} lacks the field {part} that {writer} writes in {kind}",
			"{reader} must declare the field first, and keep it; or, if no shared column depends on a new field, {writer} names it in OwnFields"
	case OtherType:
		return "{reader} can't decode the field {part} that {writer} writes in {kind}", "give the field the same type in both, or add another field"
	case RemovedField:
		return "{reader} reads zero for the field {part} of {kind}, which {writer} has removed or never had", readersFirst
	case UnwrittenField:
		return "{reader} follows {kind}, and reads zero for the field {part}, which {writer} does not declare",
			"correct the name in {reader}, with a higher Version if it has served; if the field is yet to come, add OptionalFields(\"{part}\") to the kind"
	case NullField:
		return "{reader} reads zero for the field {part} of {kind}, which {writer} can now leave nil", readersFirst
	case MissingTable:
		return "{reader} applies {kind} to the table {part}, whose locks {writer} does not take",
			"if {reader} never commits that kind, it can fill that table with a Follow beside the kind's Apply; " +
				"if {writer} need not commit the kind, it first deploys a Commits without it, and {reader} needs AcceptUnlocked if its earlier transactions change that table; " +
				"or keep the value in a column of the shared table"
	case MissingIndex:
		return "{reader} has the index {part}, whose locks {writer} does not take for {kind}",
			"to list rows, use Table.Index and a query instead; otherwise {writer} must add the index first, and drop it last; if both write the table, " + lockstep
	case OtherKey:
		return "{writer} and the service {reader} lock or place the rows of {part} in different ways", "give the table the same key and PartitionBy in both"
	case TableName:
		return "{writer} and the service {reader} both have a table {part}, and no common kind changes it, so each would stop the other",
			"give the new table another name; or, to share the table, declare the other service's kinds"
	case KindName:
		return "{writer} and the service {reader} both have {kind}, and apply it to different tables, so each would give the other dead letters",
			"give the new kind another name; or, to read the other service's kind, declare it with Follow"
	case SkippedKind:
		return "{reader} skips {kind}, with which {writer} changes {column}", "{reader} must apply the kind to the table {part}; " + intended
	case SkippedField:
		return "{reader} skips the field {part} of {kind}, with which {writer} changes {column}", "{reader} must declare and apply the field first; " + intended
	case Earlier:
		return "{writer} has a Before({part}) for {kind} that concerns {column}, and {reader} can't change its function at the same transaction",
			"a shared rule can't have a Before; " + SafeWays
	}
	return "{writer} and the service {reader} compute {column} in different ways, for {kind}",
		"if one of them is wrong, deploy it with the function of the other, and with a new Version and Fence if it has served; " + SafeWays
}

const readersFirst = "first deploy {reader} with code that is right without the field, and with OptionalFields(\"{part}\") on the kind, " +
	"and stop its old instances; only then may {writer} stop filling the field; if another field replaces it, {reader} must read both; " +
	"if {reader} has stopped for good, run waltz service retire {reader}"

const lockstep = "stop the other services that have the table, run waltz service retire for them, and deploy the change in each service"

// SafeWays is the remedy for an edit of a shared rule.
const SafeWays = "to change the rule from now on, keep its function, and let all services declare a new field or kind before one uses it; " +
	"to correct its past, commit correcting transactions, or " + lockstep + ", with a new Version and Fence; " + intended

// The remedies within one service.
const (
	untilLost   = "if that database is lost, it stops counting within a minute of this build's first start"
	deployThere = "start this release there, too, or stop the instances there; " + untilLost
	agreeThere  = "deploy the function that runs there; to change it, follow the plan for that database, and raise Options.Fence; " + untilLost +
		", or at once with waltz service retire --force"

	// AgreeAgain is the remedy if contradicting builds have both served.
	AgreeAgain = "their rows may differ: stop the wrong build, and deploy the right function on each database, with a higher Fence and Version"

	// RollbackEverywhere completes the rollback of a service with several databases.
	RollbackEverywhere = "run the command with the --db of each database, and only then stop the new build there; " +
		"if a database has missed the deploy, start the new build there first, which catches up although it is fenced"
)

// InCopiedLog rewrites the remedies in a text for a log that may be a copy, as in staging. The catalog of such a log
// lists production's databases until an instance has asked them for a sign of life.
func InCopiedLog(text string) string {
	const leave = "this log may be a copy that still lists production's databases: leave those alone, " +
		"because they stop counting within a minute of this build's first start"
	const onOwn = leave + "; only on the databases that use this copy, "

	return strings.NewReplacer(
		deployThere, onOwn+"start this release, too",
		agreeThere, onOwn+"deploy the same function",
		AgreeAgain, onOwn+"deploy the right function, with a higher Fence and Version",
		RollbackEverywhere, onOwn+"run the command with each --db",
	).Replace(text)
}

func (c Conflict) expand(template string) string {
	column := "a shared column"
	if c.Column != "" {
		column = "the shared column " + c.Column
	}
	kind := "transactions that the log has"
	if c.Kind != "" {
		kind = "the kind " + strconv.Quote(c.Kind)
	}
	reader := strconv.Quote(c.Reader)
	if c.Database != "" {
		reader += " on " + c.Database
	}

	names := strings.NewReplacer("{writer}", strconv.Quote(c.Writer), "{reader}", reader, "{kind}", kind, "{part}", c.Part, "{column}", column)
	return names.Replace(template)
}

// Text says what does not fit.
func (c Conflict) Text() string {
	text, _ := c.Sort.templates()
	return "the service " + c.expand(text)
}

// Remedy says which changes, in which order, end the conflict.
func (c Conflict) Remedy() string {
	if c.Database != "" && c.Sort == OtherResult {
		return agreeThere
	} else if c.Database != "" {
		return "the first use waits until those instances have gone: " + deployThere
	}

	_, remedy := c.Sort.templates()
	if c.Sort == OtherResult && c.Kind == "" { // the only evidence is the service's own tables
		remedy = "if this release repairs wrong rows, wait until the status reports them, or record them with " + RecordDifference + "; " + SafeWays
	}
	return c.expand(remedy)
}

func (c Conflict) String() string { return c.Text() + ": " + c.Remedy() }

// Proven reports whether committed transactions show the harm. Otherwise the services may well agree.
func (c Conflict) Proven() bool { return c.Sort != Earlier && (c.Certain || c.Column != "") }

func (c Conflict) key() string {
	return strings.Join([]string{string(c.Sort), c.Writer, c.Reader + c.Database, c.Kind, c.Part}, " ")
}

func (c Conflict) among(all []Conflict) bool {
	return slices.ContainsFunc(all, func(other Conflict) bool { return other.key() == c.key() })
}

func (c Conflict) involves(service string) bool { return c.Writer == service || c.Reader == service }

// distinct keeps one conflict for each key, and prefers a proven one.
func distinct(all []Conflict) (kept []Conflict) {
	for _, c := range all {
		i := slices.IndexFunc(kept, func(other Conflict) bool { return other.key() == c.key() })
		if i < 0 {
			kept = append(kept, c)
		} else if c.Proven() {
			kept[i] = c
		}
	}
	return kept
}
