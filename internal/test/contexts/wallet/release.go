package main

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing/fstest"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// release has names of kinds. The beginning of a name says what the kind does: a credit adds money, and a debit takes
// some. Others only add an entry. All but a note take the wallet's lock.
type release struct{ kinds, fees, fromNowOn, ignore []string }

// Entry is the data of a kind at first.
type Entry struct {
	Request int64  `json:"request"`
	Wallet  int64  `json:"wallet"`
	Amount  int64  `json:"amount"`
	Memo    string `json:"memo"`
}

// Charged is the data of a kind that has got a new field.
type Charged struct {
	Entry
	Fee int64 `json:"fee,omitempty"`
}

const walletLock waltz.LockName = "wallet"

// change returns what an event adds to the balance.
func (e Charged) change(kind string) int64 {
	switch {
	case strings.HasPrefix(kind, "credit"):
		return e.Amount - e.Fee
	case strings.HasPrefix(kind, "debit"):
		return -e.Amount - e.Fee
	}
	return 0
}

const (
	createTables = `-- +goose Up
CREATE TABLE wallets (wallet bigint PRIMARY KEY, balance bigint NOT NULL);
INSERT INTO wallets VALUES (0, 0), (1, 0), (2, 0), (3, 0);
CREATE TABLE entries (request bigint PRIMARY KEY, kind varchar(20) NOT NULL, wallet bigint NOT NULL, amount bigint NOT NULL, memo varchar(20) NOT NULL);`
	addFee = `-- +goose Up
ALTER TABLE entries ADD COLUMN fee bigint NOT NULL DEFAULT 0;`
)

func (r release) schema(d migrations.Dialect) migrations.Program {
	files := fstest.MapFS{"1_tables.sql": {Data: []byte(createTables)}}
	if len(r.fees) > 0 {
		files["2_fee.sql"] = &fstest.MapFile{Data: []byte(addFee)}
	}
	return migrations.Program{Dialect: d, Files: files}
}

func (d database[Tx, S]) handlers(r release) (all []applier.Handler[Tx]) {
	for _, kind := range r.kinds {
		some := d.handle(kind, func(e Entry) Charged { return Charged{Entry: e} })
		if slices.Contains(r.fees, kind) {
			some = d.handle(kind, func(e Charged) Charged { return e })
		}
		for _, h := range some {
			if slices.Contains(r.fromNowOn, kind) {
				h = h.FromNowOn()
			}
			all = append(all, h)
		}
	}
	return all
}

// handle returns the handlers of a kind whose data is a T.
func (d database[Tx, S]) handle[T any](name string, widen func(T) Charged) []applier.Handler[Tx] {
	kind := waltz.NewKind[T](name)
	all := []applier.Handler[Tx]{applier.On(kind, func(ctx context.Context, tx Tx, e waltz.Record[T]) error {
		return d.apply(ctx, tx, name, widen(e.Value))
	})}
	if d.balances == nil {
		return all
	}

	return append(all, d.balances.On(kind, func(c *applier.Changes[int64, int64], data T) {
		if e := widen(data); e.change(name) != 0 {
			c.Update(e.Wallet, func(old int64) int64 { return old + e.change(name) })
		}
	}))
}

func (d database[Tx, S]) apply(ctx context.Context, tx Tx, kind string, e Charged) error {
	columns, values := "request, kind, wallet, amount, memo", []any{e.Request, kind, e.Wallet, e.Amount, e.Memo}
	if e.Fee != 0 {
		columns, values = columns+", fee", append(values, e.Fee)
	}
	if err := d.exec(ctx, tx, "INSERT INTO entries ("+columns+") VALUES (?"+strings.Repeat(", ?", len(values)-1)+")", values...); err != nil || d.balances != nil {
		return err
	}
	return d.exec(ctx, tx, `UPDATE wallets SET balance = balance + ? WHERE wallet = ?`, e.change(kind), e.Wallet)
}

// changesOf tells the memory what the handlers do. Like them, it is blind to kinds and fields that the release lacks.
func changesOf[S any](r release, wallets memory.Entity[S, int64, int64]) func(waltz.Committed) ([]memory.Change, error) {
	kinds := map[waltz.Header]string{}
	for _, kind := range r.kinds {
		kinds[waltz.NewKind[Entry](kind).Header] = kind
	}
	return func(c waltz.Committed) ([]memory.Change, error) {
		var e Charged
		err := json.Unmarshal(c.Data, &e)
		kind := kinds[c.Header]
		if !slices.Contains(r.fees, kind) {
			e.Fee = 0
		}
		if err != nil || e.change(kind) == 0 {
			return nil, err
		}
		add := func(balance int64) int64 { return balance + e.change(kind) }
		return []memory.Change{wallets.Becomes(e.Wallet, add).Under(walletLock.ID(uint64(e.Wallet)))}, nil
	}
}
