package compat

import "slices"

// releases lists the releases in their order. One that is being made comes last, and has no commit yet.
// Edition 1 of 0.9.0 stores other data than its edition 2.
var releases = []release{
	{name: "0.1.0", commit: "0461767", edition: 1},
	{name: "0.2.0", commit: "ae7903f", edition: 1},
	{name: "0.3.0", commit: "2c3e5af", edition: 1},
	{name: "0.4.0", commit: "8086dafd", edition: 1},
	{name: "0.5.0", commit: "c210a45d", edition: 1},
	{name: "0.6.0", commit: "3b76fe7d", edition: 1},
	{name: "0.7.0", commit: "d35a0b6a", edition: 1},
	{name: "0.8.0", commit: "9f66ba9c", edition: 2},
	{name: "0.9.0-edition1", commit: "eb11a473", edition: 1},
	{name: "0.9.0", commit: "eb11a473", edition: 2},
	{name: "0.10.0", edition: 2},
}

// scenario is a way to store data, and to continue on it. Only the checkout runs write, which is nil if it can't store
// such data. An earlier release has left out the steps that it lacked, so open asks which release the writer was.
type scenario struct {
	systems     []string // each has a fixture of its own
	write, open func(*fixture)
}

// A system is where the tables are, or where a cluster has its metadata.
var (
	onDatabases  = []string{"sqlite", "postgresql", "mariadb"}
	onSQLite     = []string{"sqlite"}
	onPostgreSQL = []string{"postgresql"}
	inFolders    = []string{"folder"}
	onClusters   = []string{"folder", "zookeeper"}
)

var scenarios = map[string]scenario{
	"cluster":         {onClusters, writeCluster, openCluster},
	"holes":           {inFolders, writeHoles, openHoles},
	"trimmed":         {inFolders, writeTrimmed, openTrimmed},
	"many-partitions": {inFolders, nil, openManyPartitions},
	"backup":          {onSQLite, writeBackup, openBackup},
	"move":            {onPostgreSQL, writeMove, openMove},
	"appends":         {inFolders, writeAppends, openAppends},

	"ledger":        {onDatabases, writeLedger, openLedger},
	"requests":      {onDatabases, writeRequests, openRequests},
	"alarms":        {onSQLite, writeAlarms, openAlarms},
	"used-tables":   {onSQLite, writeUsedTables, openUsedTables},
	"view":          {onDatabases, writeView, openView},
	"skipped-kind":  {onDatabases, nil, openSkippedKind},
	"dropped-field": {onDatabases, nil, openDroppedField},

	"sinks":       {onDatabases, writeSinks, openSinks},
	"sink-kinds":  {onDatabases, writeSinkKinds, openSinkKinds},
	"protobuf":    {onSQLite, writeProtobuf, openProtobuf},
	"mirror":      {onDatabases, writeMirror, openMirror},
	"broken-view": {onDatabases, writeBrokenView, openBrokenView},
	"capture":     {onDatabases, writeCapture, openCapture},

	"own-sql":       {onDatabases, writeOwnSQL, openOwnSQL},
	"tables":        {onDatabases, writeTables, openTables},
	"indexes":       {onDatabases, writeIndexes, openIndexes},
	"expiring-keys": {onSQLite, writeExpiringKeys, openExpiringKeys},
	"reactions":     {onDatabases, writeReactions, openReactions},
	"lost-order":    {onSQLite, writeLostOrder, openLostOrder},
	"subscription":  {onSQLite, writeSubscription, openSubscription},
	"pglog":         {onPostgreSQL, writePostgreSQLLog, openPostgreSQLLog},
	"declarations":  {onSQLite, writeDeclarations, openDeclarations},
	"personal":      {onDatabases, writePersonal, openPersonal},
	"aside":         {onPostgreSQL, writeAside, openAside},
	"wrong-table":   {onSQLite, writeWrongTable, openWrongTable},
}

// entry says that a release has written a scenario, and which formats are new in it.
type entry struct{ release, scenario, formats string }

// latest stands for the formats of an entry that has only those of an earlier one, as a later release writes them.
const latest = ""

// catalog lists all fixtures. Every version of every stored format must be in it.
var catalog = []entry{
	{"0.1.0", "cluster", "storage files 1, metadata 1"},
	{"0.1.0", "many-partitions", "more partitions than a new log may have"},
	{"0.1.0", "ledger", "view schema 3, dead letters"},

	{"0.2.0", "cluster", "ZooKeeper layout"},
	{"0.2.0", "ledger", "view schema 5"},
	{"0.2.0", "sinks", "sink registry, first types of columns"},
	{"0.2.0", "own-sql", "service registry"},

	{"0.3.0", "backup", "backup 1, ancestors, names of kinds"},
	{"0.3.0", "mirror", "view plan 1"},
	{"0.3.0", "tables", "service record 1"},
	{"0.3.0", "reactions", "reaction records"},

	{"0.4.0", "cluster", "storage files 2, retention metadata, an archive without a writer"},
	{"0.4.0", "trimmed", "a retention without an archive"},
	{"0.4.0", "backup", "backup 2"},
	{"0.4.0", "broken-view", "view plan 2"},
	{"0.4.0", "capture", "capture 1"},
	{"0.4.0", "indexes", "service record 2, service tables 1, fence and index records"},
	{"0.4.0", "expiring-keys", "expiry records"},

	{"0.5.0", "holes", "backup 3"},
	{"0.5.0", "move", "seal"},
	{"0.5.0", "capture", "capture 2"},
	{"0.5.0", "tables", "full hashes of requests, heartbeats"},
	{"0.5.0", "indexes", "first SQL views of reports on MySQL"},
	{"0.5.0", "pglog", "log in PostgreSQL 1, stable effect keys, samples of apply functions"},

	{"0.6.0", "move", "declarations in a backup"},
	{"0.6.0", "pglog", "database identity"},
	{"0.6.0", "declarations", "declarations 1"},
	{"0.6.0", "personal", "sealed values 1, their keys"},

	{"0.7.0", "ledger", "the last views without kinds"},
	{"0.7.0", "subscription", "subscriptions"},
	{"0.7.0", "declarations", "sites, digests"},
	{"0.7.0", "personal", "keys in backups 1, owners of keys"},

	{"0.8.0", "view", "a view's kinds 1, discards"},
	{"0.8.0", "sink-kinds", "a sink's declarations, checkpoints without skipped kinds"},
	{"0.8.0", "declarations", "discards in declarations, details of sites"},

	{"0.9.0-edition1", "ledger", "the fact that a view has edition 1"},
	{"0.9.0-edition1", "skipped-kind", "a view that has skipped a kind with locks"},
	{"0.9.0-edition1", "dropped-field", "a view that has dropped an unknown field"},
	{"0.9.0-edition1", "sinks", "a coalesce of decimals in a text column"},
	{"0.9.0-edition1", "mirror", "a mirror without the key missing"},
	{"0.9.0-edition1", "reactions", "open, dead and finished tasks with keys by position"},
	{"0.9.0-edition1", "lost-order", "a backup that lacks an order with a key by position"},
	{"0.9.0-edition1", "subscription", "messages with keys by position"},
	{"0.9.0-edition1", "view", latest},
	{"0.9.0-edition1", "sink-kinds", latest},
	{"0.9.0-edition1", "broken-view", latest},
	{"0.9.0-edition1", "capture", latest},
	{"0.9.0-edition1", "own-sql", latest},
	{"0.9.0-edition1", "tables", latest},
	{"0.9.0-edition1", "indexes", latest},
	{"0.9.0-edition1", "expiring-keys", latest},

	{"0.9.0", "cluster", "preferred servers, an archive's writer"},
	{"0.9.0", "ledger", "verdicts"},
	{"0.9.0", "view", "void records 1, applied fields, marks of a dropped version"},
	{"0.9.0", "sink-kinds", "checkpoints with skipped kinds"},
	{"0.9.0", "reactions", "tasks with stable keys"},
	{"0.9.0", "holes", latest},
	{"0.9.0", "trimmed", latest},
	{"0.9.0", "backup", latest},
	{"0.9.0", "move", latest},
	{"0.9.0", "sinks", latest},
	{"0.9.0", "mirror", latest},
	{"0.9.0", "broken-view", latest},
	{"0.9.0", "capture", latest},
	{"0.9.0", "own-sql", latest},
	{"0.9.0", "tables", latest},
	{"0.9.0", "indexes", latest},
	{"0.9.0", "expiring-keys", latest},
	{"0.9.0", "lost-order", latest},
	{"0.9.0", "subscription", latest},
	{"0.9.0", "pglog", latest},
	{"0.9.0", "declarations", latest},
	{"0.9.0", "personal", latest},

	{"0.10.0", "appends", "the locks of a named request, an import that is known by its first row"},
	{"0.10.0", "requests", "waltz_migrations, waltz_programs, fingerprints of requests, the ledger's second tables and its entries"},
	{"0.10.0", "alarms", "a view's alarms, and their acceptance"},
	{"0.10.0", "used-tables", "the tables that a view uses, and those that had rows before it"},
	{"0.10.0", "sink-kinds", "a sink's skipped kinds in waltz_view_kinds"},
	{"0.10.0", "protobuf", "the meaning of a sink's descriptors"},
	{"0.10.0", "subscription", "messages with stable keys"},
	{"0.10.0", "aside", "service record 101, tables that are aside"},
	{"0.10.0", "wrong-table", "the wrong tables in a service record"},
	{"0.10.0", "cluster", latest},
	{"0.10.0", "holes", latest},
	{"0.10.0", "trimmed", latest},
	{"0.10.0", "backup", latest},
	{"0.10.0", "move", latest},
	{"0.10.0", "ledger", latest},
	{"0.10.0", "view", latest},
	{"0.10.0", "sinks", latest},
	{"0.10.0", "mirror", latest},
	{"0.10.0", "broken-view", latest},
	{"0.10.0", "capture", latest},
	{"0.10.0", "own-sql", latest},
	{"0.10.0", "tables", latest},
	{"0.10.0", "indexes", latest},
	{"0.10.0", "expiring-keys", latest},
	{"0.10.0", "reactions", latest},
	{"0.10.0", "lost-order", latest},
	{"0.10.0", "pglog", latest},
	{"0.10.0", "declarations", latest},
	{"0.10.0", "personal", latest},
}

func (e entry) writer() release { return releases[releaseIndex(e.release)] }

func (e entry) systems() []string {
	if e.release == "0.1.0" && e.scenario == "cluster" { // that release knows no ZooKeeper
		return inFolders
	}
	return scenarios[e.scenario].systems
}

// file returns the name of the entry's archive for a system.
func (e entry) file(system string) string {
	return "testdata/" + e.release + "/" + e.scenario + "." + system + ".tar.gz"
}

// hasFixture reports whether a release has written a scenario.
func (r release) hasFixture(scenario string) bool {
	return slices.ContainsFunc(catalog, func(e entry) bool { return e.release == r.name && e.scenario == scenario })
}
