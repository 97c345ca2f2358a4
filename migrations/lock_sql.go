package migrations

import "time"

// lockSQL has the lock's statements for one kind of database. They change the only
// row of the table by compare-and-set. All times are from the database's clock, in
// UTC. Leases are in microseconds.
type lockSQL struct {
	create string
	seed   string // inserts the row, if it does not exist
	take   string // arguments: owner, lease, owner; also succeeds if the owner already has the lock, because an answer may have been lost
	renew  string // arguments: lease, owner
	free   string // argument: owner
	// patience is how long errors may go on before the lock gives up. Two processes that
	// create the same table can cause errors for a moment, and an SQLite file is locked
	// while somebody writes.
	patience time.Duration
}

// holder returns the owner, on every database.
const holder = "SELECT owner FROM " + LockTable + " WHERE id = 1"

var locks = map[Dialect]lockSQL{
	SQLite: {
		create:   "CREATE TABLE IF NOT EXISTS " + LockTable + " (id INTEGER PRIMARY KEY, owner TEXT NOT NULL, until INTEGER NOT NULL) STRICT",
		seed:     "INSERT OR IGNORE INTO " + LockTable + " VALUES (1, '', 0)",
		take:     "UPDATE " + LockTable + " SET owner = ?, until = " + sqliteNow + " + ? WHERE id = 1 AND (until < " + sqliteNow + " OR owner = ?)",
		renew:    "UPDATE " + LockTable + " SET until = " + sqliteNow + " + ? WHERE id = 1 AND owner = ?",
		free:     "UPDATE " + LockTable + " SET owner = '', until = 0 WHERE id = 1 AND owner = ?",
		patience: time.Minute,
	},
	Postgres: {
		create:   "CREATE TABLE IF NOT EXISTS " + LockTable + " (id integer PRIMARY KEY, owner text NOT NULL, until timestamptz NOT NULL)",
		seed:     "INSERT INTO " + LockTable + " VALUES (1, '', 'epoch') ON CONFLICT DO NOTHING",
		take:     "UPDATE " + LockTable + " SET owner = $1, until = clock_timestamp() + $2::bigint * interval '1 microsecond' WHERE id = 1 AND (until < clock_timestamp() OR owner = $3)",
		renew:    "UPDATE " + LockTable + " SET until = clock_timestamp() + $1::bigint * interval '1 microsecond' WHERE id = 1 AND owner = $2",
		free:     "UPDATE " + LockTable + " SET owner = '', until = 'epoch' WHERE id = 1 AND owner = $1",
		patience: time.Second,
	},
	MySQL: {
		create:   "CREATE TABLE IF NOT EXISTS " + LockTable + " (id int NOT NULL PRIMARY KEY, owner varchar(255) NOT NULL, until datetime(6) NOT NULL) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin",
		seed:     "INSERT IGNORE INTO " + LockTable + " VALUES (1, '', '1970-01-01')",
		take:     "UPDATE " + LockTable + " SET owner = ?, until = utc_timestamp(6) + INTERVAL ? MICROSECOND WHERE id = 1 AND (until < utc_timestamp(6) OR owner = ?)",
		renew:    "UPDATE " + LockTable + " SET until = utc_timestamp(6) + INTERVAL ? MICROSECOND WHERE id = 1 AND owner = ?",
		free:     "UPDATE " + LockTable + " SET owner = '', until = '1970-01-01' WHERE id = 1 AND owner = ?",
		patience: time.Second,
	},
}

const sqliteNow = "CAST(unixepoch('subsec') * 1000000 AS INTEGER)"
