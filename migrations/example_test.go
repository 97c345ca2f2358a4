package migrations_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"testing/fstest"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/migrations"
)

// Call Up once for each deploy, as the owner of the tables, and call Check at each start.
func ExampleProgram() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "meters")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	db, err := sqlite.OpenDB(filepath.Join(dir, "meters.db"))
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()

	// A program would embed its files with an embed.FS.
	files := fstest.MapFS{"00001_meters.sql": {Data: []byte(`-- +goose Up
CREATE TABLE meters (meter INTEGER PRIMARY KEY, units INTEGER NOT NULL);`)}}
	schema := migrations.Program{Dialect: migrations.SQLite, Files: files}
	fmt.Println("pending:", errors.Is(schema.Check(ctx, db), migrations.ErrPending))

	if err := schema.Up(ctx, db); err != nil {
		log.Fatal(err)
	}
	fmt.Println("after Up:", schema.Check(ctx, db))
	// Output:
	// pending: true
	// after Up: <nil>
}
