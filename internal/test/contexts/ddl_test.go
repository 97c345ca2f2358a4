package contexts

// ddl is a kind of schema change. Its migrations run one after the other, and the last one leaves the columns as they were.
type ddl struct {
	name       string
	migrations []string
}

const (
	noTransaction = "-- +goose NO TRANSACTION\n"
	lockPurchases = "LOCK TABLE purchases;\n"
	alter         = "ALTER TABLE purchases "
	dropExtra     = alter + "DROP COLUMN extra;"

	createPurchases = `CREATE TABLE purchases (
	request bigint NOT NULL, customer bigint NOT NULL, cents integer NOT NULL, points integer NOT NULL,
	memo varchar(20) NOT NULL DEFAULT '', label varchar(20) DEFAULT '', spare integer,
	CONSTRAINT purchases_pkey PRIMARY KEY (request));
CREATE TABLE customers (customer bigint PRIMARY KEY);
INSERT INTO customers VALUES (0), (1), (2), (3), (4), (5), (6), (7);`
)

// commonDDL has the changes that both systems write in the same way.
func commonDDL() []ddl {
	return []ddl{
		{"add and drop a column", []string{alter + "ADD extra text;", dropExtra}},
		{"add a column with a default", []string{alter + "ADD extra bigint NOT NULL DEFAULT 7;", dropExtra}},
		{"add a stored generated column", []string{alter + "ADD extra bigint GENERATED ALWAYS AS (customer * 2) STORED;", dropExtra}},
		{"rename a column", []string{alter + "RENAME COLUMN spare TO other;", alter + "RENAME COLUMN other TO spare;"}},
		{"set and drop a default", []string{alter + "ALTER cents SET DEFAULT 0;", alter + "ALTER cents DROP DEFAULT;"}},
		{"add and drop a check", []string{alter + "ADD CONSTRAINT moves CHECK (cents <> 0);", alter + "DROP CONSTRAINT moves;"}},
		{"create and drop a table", []string{"CREATE TABLE extra (id bigint PRIMARY KEY);", "DROP TABLE extra;"}},
	}
}

// ddlOfPostgreSQL follows the chapters "Modifying Tables" and "ALTER TABLE" of PostgreSQL's manual.
func ddlOfPostgreSQL() []ddl {
	const swap = "INSERT INTO shadow TABLE purchases; DROP TABLE purchases; ALTER TABLE shadow RENAME TO purchases; " + alter + "ADD PRIMARY KEY (request);"
	return append(commonDDL(),
		ddl{"add a column with a volatile default", []string{alter + "ADD extra uuid DEFAULT gen_random_uuid();", dropExtra}},
		ddl{"add an identity column", []string{alter + "ADD extra bigint GENERATED ALWAYS AS IDENTITY;", dropExtra}},
		ddl{"change a type", []string{alter + "ALTER cents TYPE bigint;", alter + "ALTER cents TYPE integer;"}},
		ddl{"change a type with USING", []string{alter + "ALTER customer TYPE numeric USING customer + 0;", alter + "ALTER customer TYPE bigint;"}},
		ddl{"change a length", []string{alter + "ALTER label TYPE text;", alter + "ALTER label TYPE varchar(20);"}},
		ddl{"set and drop NOT NULL", []string{alter + "ALTER label SET NOT NULL;", alter + "ALTER label DROP NOT NULL;"}},
		ddl{"add and drop a foreign key", []string{
			alter + "ADD CONSTRAINT known FOREIGN KEY (customer) REFERENCES customers NOT VALID;", alter + "VALIDATE CONSTRAINT known;", alter + "DROP CONSTRAINT known;",
		}},
		ddl{"change the primary key", []string{
			alter + "DROP CONSTRAINT purchases_pkey, ADD PRIMARY KEY (customer, request);", alter + "DROP CONSTRAINT purchases_pkey, ADD PRIMARY KEY (request);",
		}},
		ddl{"create and drop an index", []string{"CREATE INDEX extra ON purchases (customer);", "DROP INDEX extra;"}},
		ddl{"create an index concurrently", []string{
			noTransaction + "CREATE INDEX CONCURRENTLY extra ON purchases (customer);", noTransaction + "DROP INDEX CONCURRENTLY extra;",
		}},
		ddl{"VACUUM FULL and CLUSTER", []string{noTransaction + "VACUUM FULL purchases;", "CLUSTER purchases USING purchases_pkey;"}},
		ddl{"TRUNCATE and refill", []string{lockPurchases + "CREATE TABLE saved AS TABLE purchases; TRUNCATE purchases; INSERT INTO purchases TABLE saved; DROP TABLE saved;"}},
		ddl{"replace a column", []string{
			alter + "RENAME cents TO old; " + alter + "ADD cents integer; UPDATE purchases SET cents = old; " + alter + "DROP old;",
		}},
		ddl{"partition the table, and replace it", []string{
			"CREATE TABLE shadow (LIKE purchases INCLUDING DEFAULTS) PARTITION BY HASH (request);" +
				"CREATE TABLE even PARTITION OF shadow FOR VALUES WITH (MODULUS 2, REMAINDER 0);" +
				"CREATE TABLE odd PARTITION OF shadow FOR VALUES WITH (MODULUS 2, REMAINDER 1);",
			lockPurchases + swap,
			alter + "ALTER label TYPE varchar(20) USING label || '';",
			lockPurchases + "CREATE TABLE shadow (LIKE purchases INCLUDING DEFAULTS);" + swap,
		}},
	)
}

// ddlOfMySQL follows the chapter "Online DDL Operations" of MySQL's manual.
func ddlOfMySQL() []ddl {
	return append(commonDDL(),
		ddl{"add a column at the front", []string{alter + "ADD extra bigint FIRST;", dropExtra}},
		ddl{"add a virtual generated column", []string{alter + "ADD extra bigint GENERATED ALWAYS AS (customer * 2) VIRTUAL;", dropExtra}},
		ddl{"reorder columns", []string{alter + "MODIFY spare integer FIRST;", alter + "MODIFY spare integer AFTER label;"}},
		ddl{"change a type", []string{alter + "MODIFY cents bigint NOT NULL;", alter + "MODIFY cents integer NOT NULL;"}},
		ddl{"change a length", []string{alter + "MODIFY label varchar(40) DEFAULT '';", alter + "MODIFY label varchar(20) DEFAULT '';"}},
		ddl{"set and drop NOT NULL", []string{alter + "MODIFY label varchar(20) NOT NULL DEFAULT '';", alter + "MODIFY label varchar(20) DEFAULT '';"}},
		ddl{"add and drop a foreign key", []string{
			alter + "ADD CONSTRAINT known FOREIGN KEY (customer) REFERENCES customers (customer);", alter + "DROP FOREIGN KEY known;", "DROP INDEX known ON purchases;",
		}},
		ddl{"change the primary key", []string{alter + "DROP PRIMARY KEY, ADD PRIMARY KEY (customer, request);", alter + "DROP PRIMARY KEY, ADD PRIMARY KEY (request);"}},
		ddl{"create, rename and drop an index", []string{"CREATE INDEX extra ON purchases (customer);", alter + "RENAME INDEX extra TO other;", "DROP INDEX other ON purchases;"}},
		ddl{"convert the character set", []string{alter + "CONVERT TO CHARACTER SET latin1;", alter + "CONVERT TO CHARACTER SET utf8mb4;"}},
		ddl{"change the row format", []string{alter + "ROW_FORMAT = COMPACT;", alter + "ROW_FORMAT = DYNAMIC;"}},
		ddl{"rebuild the table", []string{alter + "FORCE;", alter + "ENGINE = InnoDB, ALGORITHM = COPY;"}},
		ddl{"partition the table", []string{alter + "PARTITION BY HASH (request) PARTITIONS 2;", alter + "REMOVE PARTITIONING;"}},
	)
}
