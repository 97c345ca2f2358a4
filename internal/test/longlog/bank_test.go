package longlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

type (
	account  struct{ Balance int64 }
	transfer struct {
		ID            uuid.UUID `waltz:"key"`
		Payer         int64     `waltz:"index"`
		Payee, Amount int64
	}
	total struct{ Payer, Amount int64 }
)

var (
	servers   dbtest.Servers
	accounts  = service.NewTable[int64, account]("accounts")
	transfers = service.NewTable[uuid.UUID, transfer]("transfers")
	totals    = service.NewReport[total]("totals", reports.Select(`SELECT payer, sum(amount) AS amount FROM transfers GROUP BY payer`))

	transferred = service.Apply("transferred", func(w *service.Writes, t transfer) {
		accounts.Upsert(w, t.Payer, func(a *account) { a.Balance -= t.Amount })
		accounts.Upsert(w, t.Payee, func(a *account) { a.Balance += t.Amount })
		transfers.Put(w, t.ID, t)
	}, accounts, transfers)
)

const sinkFile = `
sink: moves
version: %d
source:
  kinds:
    transferred: { ID: uuid, Payer: int64, Payee: int64, Amount: int64 }
views:
  - { table: moves, key: { id: d.ID }, set: { payer: d.Payer, payee: d.Payee, amount: d.Amount }, indexes: [[payer]] }
  - { table: paid, key: { payer: d.Payer }, add: { total: d.Amount } }
`

// job is a command of the bank, with its settings.
type job struct {
	Command string // rebuild, plan, verify or sink
	Log, DB string
	Version int
	Report  bool
	KillAt  waltz.ID // the process kills itself when the tables have passed this transaction
}

const jobVariable = "WALTZ_TEST_JOB"

func TestMain(m *testing.M) {
	var j job
	if json.Unmarshal([]byte(os.Getenv(jobVariable)), &j) != nil {
		os.Exit(servers.Run(m))
	}
	if err := j.do(context.Background()); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

func (j job) tune(o *applier.Options) {
	o.Hooks.Applied = func(_ waltz.Partition, _ int, mark waltz.ID, _ time.Duration) {
		if j.KillAt > 0 && mark > j.KillAt {
			self, _ := os.FindProcess(os.Getpid())
			self.Kill()
		}
	}
}

func (j job) options() service.Options {
	reads := j.Command == "plan" || j.Command == "verify"
	o := service.Options{
		Name: "bank", Version: j.Version, Log: j.Log, Database: postgres.At(j.DB), Tune: j.tune,
		Schemes: []waltz.Scheme{pglog.NewScheme(pglog.Options{ReadOnly: reads})}, Logger: slog.New(slog.DiscardHandler),
	}
	if strings.HasPrefix(j.DB, "mysql") {
		o.Database = mysql.At(j.DB)
	}
	return o
}

func (j job) events() []service.Event {
	if j.Report {
		return []service.Event{transferred, totals.Event()}
	}
	return []service.Event{transferred}
}

func (j job) dial(ctx context.Context) (*waltz.Client, error) {
	return waltz.Dial(ctx, j.Log, waltz.Options{Schemes: j.options().Schemes})
}

func (j job) sink() (*sinks.Sink, error) {
	return sinks.Parse("moves.yaml", fmt.Appendf(nil, sinkFile, j.Version), sinks.Options{DB: j.DB})
}

// serve calls use as soon as an instance is ready.
func (j job) serve(ctx context.Context, use func(*service.Service) error) error {
	s, err := service.Open(ctx, j.options(), j.events()...)
	if err != nil {
		return err
	}
	waiting, ended := context.WithCancelCause(ctx)
	defer parallel.Start(ctx, func(ctx context.Context) { ended(s.Run(ctx)) })()

	for s.Check(waiting) != nil {
		if retry.Sleep(waiting, 20*time.Millisecond) != nil {
			return context.Cause(waiting)
		}
	}
	return use(s)
}

func (j job) do(ctx context.Context) error {
	switch j.Command {
	case "plan":
		return verdict(service.Plan(ctx, j.options(), j.events()...))
	case "verify":
		return verdict(service.Verify(ctx, j.options(), j.events()...))
	case "sink":
		return j.buildSink(ctx)
	}
	return j.serve(ctx, func(*service.Service) error { return nil })
}

func verdict(result interface{ OK() bool }, err error) error {
	if err != nil {
		return err
	}
	fmt.Println(result)
	if !result.OK() {
		return errors.New("refused")
	}
	return nil
}

func (j job) buildSink(ctx context.Context) error {
	s, err := j.sink()
	if err != nil {
		return err
	}
	log, err := j.dial(ctx)
	if err != nil {
		return err
	}
	defer log.Close()

	var o sinks.BuildOptions
	j.tune(&o.Applier)
	_, err = s.Build(ctx, log, o)
	return err
}
