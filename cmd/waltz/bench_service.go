package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/bench/transferbench"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/metadata/zk"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

type benchServiceFlags struct {
	options   transferbench.Options
	states    []string
	instances int
	way       string
	logInDB   string
}

func newBenchService() *command {
	var flags benchServiceFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "service",
		Short: "Compare a service, or transaction contexts, with well-written SQL",
		Long: `Make transfers between accounts, with a service and with a routine in PostgreSQL, MySQL
or MariaDB that takes one round trip.

A transfer has an idempotency key, must not overdraw the payer, adds a row and changes
two balances. Both sync it to disk before they answer. A rate includes the time until the
tables show every transfer, and every balance is checked after each run. The two take
turns, and the medians are reported.

The states:

  young       new tables, whose rows are in memory
  restarted   aged tables, and new instances without a warm-up
  warm        aged tables, whose keys the instances have read at 20 transfers a second
  outgrown    aged tables, 1 MiB of memory, and all accounts in use (crowded: 100)
  deploy      aged tables; after the run, the instances are replaced under load, one
              in each --duration. DEPLOY_P99_MS is the p99 of that time

Aged tables are filled once, by SQL, with --keys old keys and transfers, and as many
accounts, up to a million. START_MS is the time until an instance is ready. HEAP_MIB is
the growth of the live heap for each instance, which includes a log in this process.

The cases, with 64 callers:

  spread    10,000 accounts
  crowded   100 accounts
  hot       10,000 accounts, and one of them pays all
  large     200,000 accounts, ten times as many as the service may keep in memory
  single    10,000 accounts, and only one caller
  remote    like single, at the last instance; the first one owns a log in the database

The service keeps its tables as in its tutorial. With --way changes or updates, it has
its own SQL, and service.Changes or service.Updates. With handle, it is called through
service.Handle with a caller. With expiring, the keys of these calls also expire.
With serial, the decision does not call Prefetch.

Four more ways are not services. They don't have the state warm, and don't take --log:

  values    a transaction context that reads a value, as in the tutorial of contexts.
            EXECUTIONS is how often a context runs for each commit
  contexts  a transaction context with one query, and a handler with three statements
  exec      like contexts; on PostgreSQL, with Exec instead of Queue
  locking   no log and no instances: an SQL transaction that decides after SELECT FOR
            UPDATE, in two round trips on PostgreSQL, and five on MySQL and MariaDB

Several ways, with commas, take turns in one run. Only values, contexts and exec take
--partitions and --overload. With the latter, each run is followed by one whose transfers
begin at a multiple of its rate, and have a deadline of 250 ms. OVERLOADED is the share
of the rate that they keep.

With --log-in-db, the temporary log is in a scratch schema of the same database, and each
instance runs a server. The flag says how the instances talk. Several values take turns:

  relay     through the database
  direct    with TLS and certificates
  auto      with listen=auto
  forward   like auto, and with Options.ForwardRequests; use it with --way handle

With --costs, a second table says what each transfer costs PostgreSQL, which should do
nothing else meanwhile. Its CPU time can be read only on the same Linux machine.

Your tables are not touched. A log that --log names keeps the transfers.`,
		Example: `  waltz bench service --db postgres://app@localhost/app
  waltz bench service --db postgres://app@localhost/app --cases hot --instances 2 --output json
  waltz bench service --db postgres://app@localhost:5432/app --log-in-db forward,relay --way handle --delay 1ms --states young:2,young:4 --costs
  waltz bench service --db postgres://app@localhost:5432/app --storages 3 --delay 1ms --states young:2,restarted:1,restarted:2,outgrown:2
  waltz bench service --db mysql://app@localhost:3306/app --way values,contexts --delay 1ms --states young:1,young:2
  waltz bench service --db mysql://app@localhost:3306/app --states deploy:2 --rate 500 --duration 15s`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	dbFlags(cmd)
	disposableFlags(cmd)
	f.StringVar(&cmd.log, "log", "", "address of the log: postgres://user@host/database, zk://host:port,.../path or waltz://host:port,... (default: a temporary log, in this process unless it has --storages or --delay)")
	f.StringVar(&flags.logInDB, "log-in-db", "", "keep the temporary log in the PostgreSQL of --db: relay, direct, auto or forward, or several with commas")
	f.BoolVar(&flags.options.Costs, "costs", false, "also report the CPU time, WAL and stored bytes of each transfer in PostgreSQL")
	f.StringVar(&flags.options.Dir, "dir", os.TempDir(), "folder for the temporary log")
	f.StringSliceVar(&flags.options.Cases, "cases", []string{"spread", "crowded", "hot"}, "the loads to measure")
	f.StringVar(&flags.way, "way", string(transferbench.Tables), "how the program is written: tables, changes, updates, serial, handle, expiring, values, contexts, exec or locking, or several with commas")
	f.IntVar(&flags.instances, "instances", 1, "number of instances of the service, all in this process")
	f.DurationVar(&flags.options.Duration, "duration", 3*time.Second, "duration of one run, after a warm-up of a quarter of it (deploy: of all of it)")
	f.IntVar(&flags.options.Rounds, "rounds", 3, "number of runs of each kind")
	f.StringVar(&cmd.process.profile, "profile", "", "write a CPU profile of this process to this file")
	f.StringVar(&flags.options.Profiles, "profiles", "", "write a CPU profile of each run of the service into this folder, as STATE-INSTANCES-CASE-ROUND.pprof; if --log-in-db has several values, the value comes first, and so does one of several ways")
	f.StringSliceVar(&flags.states, "states", []string{string(transferbench.Young)}, "the states to measure, each as STATE or STATE:INSTANCES (at most 4)")
	f.IntVar(&flags.options.Keys, "keys", 3_000_000, "number of old keys and transfers in aged tables")
	f.IntVar(&flags.options.Storages, "storages", 0, "run the temporary log as a server and this many storage nodes")
	f.DurationVar(&flags.options.Delay, "delay", 0, "add this time to each round trip to the database, to the temporary log, to its storage nodes and between instances")
	f.IntVar(&flags.options.Rate, "rate", 0, "begin this many transfers a second, whether or not earlier ones are answered (default: as many as the callers can)")
	f.IntVar(&flags.options.Partitions, "partitions", 1, "number of partitions of the temporary log; a payee is in its payer's partition")
	f.IntVar(&flags.options.Overload, "overload", 0, "after each run, begin transfers at this many times its rate")
	return cmd
}

// serviceCase is a row of the result.
type serviceCase struct {
	Case      string  `json:"case"`
	PerSec    float64 `json:"tx_per_sec"`
	SQLPerSec float64 `json:"sql_tx_per_sec"`
	Ratio     float64 `json:"ratio"`
	Mean      float64 `json:"mean_ms"`
	P99       float64 `json:"p99_ms"`
	SQLP99    float64 `json:"sql_p99_ms"`

	State     transferbench.State `json:"state"`
	Instances int                 `json:"instances"`
	P50       float64             `json:"p50_ms"`
	SQLP50    float64             `json:"sql_p50_ms"`
	Start     float64             `json:"start_ms"`
	Heap      int64               `json:"heap_bytes"`
	DeployP99 float64             `json:"deploy_p99_ms,omitempty"`

	LogInDB  transferbench.Link  `json:"log_in_db,omitempty"`
	Costs    transferbench.Costs `json:"costs,omitzero"`
	SQLCosts transferbench.Costs `json:"sql_costs,omitzero"`

	Way        transferbench.Way `json:"way"`
	Executions float64           `json:"executions_per_commit,omitempty"`
	Overloaded float64           `json:"overloaded,omitempty"`
}

// benchInstancesMax keeps the connections of all instances within what PostgreSQL allows by default.
const benchInstancesMax = 4

// benchStoragesMax limits the processes of a temporary log.
const benchStoragesMax = 5

// benchPartitionsMax leaves each partition several of the 100 accounts of the case crowded.
const benchPartitionsMax = 16

func (flags *benchServiceFlags) check(cmd *invocation) error {
	o := flags.options
	switch {
	case len(o.Cases) == 0 || slices.ContainsFunc(o.Cases, func(name string) bool { return transferbench.Cases[name].Callers == 0 }):
		return usagef("--cases %q: want one or more of spread, crowded, hot, large, single and remote", strings.Join(o.Cases, ","))
	case flags.instances < 1 || flags.instances > benchInstancesMax:
		return usagef("--instances %d: want 1 to %d", flags.instances, benchInstancesMax)
	case o.Duration <= 0:
		return usagef("--duration %s: want a time above 0", o.Duration)
	case o.Rounds < 1:
		return usagef("--rounds %d: want 1 or more", o.Rounds)
	case len(flags.states) == 0:
		return usagef("--states is empty: want one or more of young, restarted, warm, outgrown and deploy")
	case o.Keys < 1:
		return usagef("--keys %d: want 1 or more", o.Keys)
	case o.Rate < 0:
		return usagef("--rate %d: want 0 or more", o.Rate)
	case o.Partitions < 1 || o.Partitions > benchPartitionsMax:
		return usagef("--partitions %d: want 1 to %d", o.Partitions, benchPartitionsMax)
	case o.Overload < 0:
		return usagef("--overload %d: want 0 or more", o.Overload)
	case o.Storages < 0 || o.Storages > benchStoragesMax:
		return usagef("--storages %d: want 0 to %d", o.Storages, benchStoragesMax)
	case o.Delay < 0 || o.Delay > 100*time.Millisecond:
		return usagef("--delay %s: want 0 to 100ms", o.Delay)
	case cmd.log != "" && (o.Delay > 0 || o.Storages > 0):
		return usagef("--delay and --storages need a temporary log: remove --log")
	case slices.ContainsFunc(o.LogInDB, func(l transferbench.Link) bool { return !l.Valid() }):
		return usagef("--log-in-db: want one or more of relay, direct, auto and forward")
	case o.Costs && !pgaddress.IsURL(cmd.db):
		return usagef("--costs needs PostgreSQL as --db")
	case len(o.LogInDB) > 0 && (cmd.log != "" || o.Storages > 0 || !pgaddress.IsURL(cmd.db)):
		return usagef("--log-in-db needs PostgreSQL as --db, and neither --log nor --storages")
	case o.Profiles != "" && cmd.process.profile != "":
		return usagef("a process writes one profile at a time: remove --profile or --profiles")
	}
	return nil
}

// parseWays returns the ways to measure in the states.
func (flags *benchServiceFlags) parseWays(cmd *invocation, states map[transferbench.State][]int) ([]transferbench.Way, error) {
	var ways []transferbench.Way
	for name := range strings.SplitSeq(flags.way, ",") {
		way := transferbench.Way(name)
		switch {
		case !way.Valid():
			return nil, usagef("--way %q: want tables, changes, updates, serial, handle or expiring for a service, or values, contexts, exec or locking", name)
		case !way.IsService() && states[transferbench.Warm] != nil:
			return nil, usagef("--way %s has no state warm: use --states young or restarted", way)
		case way.IsService() && (flags.options.Partitions > 1 || flags.options.Overload > 0):
			return nil, usagef("--way %s is a service: remove --partitions and --overload", way)
		case !way.IsService() && cmd.log != "":
			return nil, usagef("--way %s can't use an existing log: remove --log", way)
		case !slices.Contains(ways, way):
			ways = append(ways, way)
		}
	}
	return ways, nil
}

// parseStates returns the numbers of instances for each state.
func (flags *benchServiceFlags) parseStates() (map[transferbench.State][]int, error) {
	all := map[transferbench.State][]int{}
	for _, text := range flags.states {
		name, number, found := strings.Cut(text, ":")
		state := transferbench.State(name)
		n := flags.instances
		if found {
			n, _ = strconv.Atoi(number) // what is no number is out of range
		}
		if !state.Valid() || n < 1 || n > benchInstancesMax {
			return nil, usagef("--states %q: want young, restarted, warm, outgrown or deploy, alone or with 1 to %d instances, as in restarted:2", text, benchInstancesMax)
		}
		all[state] = append(all[state], n)
	}
	return all, nil
}

func (flags *benchServiceFlags) run(ctx context.Context, cmd *invocation, _ []string) (err error) {
	if flags.logInDB != "" {
		for link := range strings.SplitSeq(flags.logInDB, ",") {
			flags.options.LogInDB = append(flags.options.LogInDB, transferbench.Link(link))
		}
	}
	if err := flags.check(cmd); err != nil {
		return err
	}
	o := flags.options
	o.Schemes = []waltz.Scheme{zk.NewScheme(zk.Options{}), embedded.Scheme, pglog.Scheme}
	o.Logger = cmd.logger
	lines := log.New(cmd.stderr, "", 0)
	o.Progress = func(line string) { lines.Print(line) }
	if o.States, err = flags.parseStates(); err != nil {
		return err
	}
	if o.Ways, err = flags.parseWays(cmd, o.States); err != nil {
		return err
	}
	if o.Waltz, err = os.Executable(); err != nil {
		return err
	}
	o.Database = cmd.db
	if err := connectDB(ctx, cmd.stderr, o.Database); err != nil {
		return err
	}
	o.Log = cmd.log
	if o.Log != "" {
		// A log that somebody needs must not hand its partitions to this process.
		asGuest := []waltz.Scheme{zk.NewScheme(zk.Options{}), embedded.Scheme, pglog.NewScheme(pglog.Options{Guest: true})}
		c, err := waltz.Dial(ctx, o.Log, waltz.Options{Schemes: asGuest})
		if err != nil {
			return err
		}
		if err := errors.Join(checkDisposable(ctx, cmd, c), c.Close()); err != nil {
			return err
		}
	}
	if o.Profiles != "" {
		if err := os.MkdirAll(o.Profiles, 0o755); err != nil {
			return err
		}
	}
	return bench.Profile(cmd.process.profile, func() error {
		result, err := transferbench.Run(ctx, o)
		if err != nil {
			return err
		}
		return flags.print(cmd, result)
	})
}

func (flags *benchServiceFlags) print(cmd *invocation, result transferbench.Result) error {
	var rows []serviceCase
	for _, r := range result.Rows {
		rows = append(rows, serviceCase{
			Case: r.Case, State: r.State, Instances: r.Instances,
			PerSec: r.Service.PerSec, SQLPerSec: r.SQL.PerSec, Ratio: r.Service.PerSec / r.SQL.PerSec,
			Mean: bench.Millis(r.Service.Mean), P50: bench.Millis(r.Service.P50), P99: bench.Millis(r.Service.P99),
			SQLP50: bench.Millis(r.SQL.P50), SQLP99: bench.Millis(r.SQL.P99),
			Start: bench.Millis(r.Service.Start), Heap: r.Service.Heap, DeployP99: bench.Millis(r.Service.DeployP99),
			LogInDB: r.Link, Costs: r.Service.Costs, SQLCosts: r.SQL.Costs,
			Way: r.Way, Executions: r.Service.Executions, Overloaded: r.Service.Overloaded,
		})
	}
	if cmd.wantsJSON() {
		return printObject(cmd, map[string]any{"way": flags.way, "instances": flags.instances, "round_trip_ms": bench.Millis(result.RoundTrip), "cases": rows})
	}
	w := newTable(cmd.stdout)
	fmt.Fprintln(w, "CASE\tTX_PER_SEC\tSQL_TX_PER_SEC\tRATIO\tMEAN_MS\tP99_MS\tSQL_P99_MS\tSTATE\tP50_MS\tSQL_P50_MS\tSTART_MS\tHEAP_MIB\tDEPLOY_P99_MS\tLOG_IN_DB\tWAY\tEXECUTIONS\tOVERLOADED")
	for _, r := range rows {
		deploy := "-"
		if r.State == transferbench.Deploy {
			deploy = fmt.Sprintf("%.1f", r.DeployP99)
		}
		fmt.Fprintf(w, "%s\t%.0f\t%.0f\t%.2f\t%.1f\t%.1f\t%.1f\t", r.Case, r.PerSec, r.SQLPerSec, r.Ratio, r.Mean, r.P99, r.SQLP99)
		fmt.Fprintf(w, "%s:%d\t%.1f\t%.1f\t%.0f\t%.1f\t%s\t%s\t", r.State, r.Instances, r.P50, r.SQLP50, r.Start, float64(r.Heap)/(1<<20), deploy, cmp.Or(r.LogInDB, "-"))
		fmt.Fprintf(w, "%s\t%s\t%s\n", r.Way, measured(r.Executions), measured(r.Overloaded))
	}
	if flags.options.Costs {
		printServiceCosts(w, rows)
	}
	return w.Flush()
}

// measured formats a figure that only some rows have.
func measured(figure float64) string {
	if figure == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", figure)
}

func printServiceCosts(w io.Writer, rows []serviceCase) {
	fmt.Fprintln(w, "\nCASE\tSTATE\tLOG_IN_DB\tDB_CPU_US\tWAL_BYTES\tSTORED_BYTES\tPROCESS_CPU_US\tSQL_DB_CPU_US\tSQL_WAL_BYTES\tSQL_STORED_BYTES\tSQL_PROCESS_CPU_US\tWAY")
	for _, r := range rows {
		fmt.Fprintf(w, "%s\t%s:%d\t%s", r.Case, r.State, r.Instances, cmp.Or(r.LogInDB, "-"))
		for _, c := range []transferbench.Costs{r.Costs, r.SQLCosts} {
			cpu := "-"
			if c.DatabaseCPU > 0 {
				cpu = fmt.Sprintf("%.0f", c.DatabaseCPU)
			}
			fmt.Fprintf(w, "\t%s\t%.0f\t%.0f\t%.0f", cpu, c.WAL, c.Stored, c.ProcessCPU)
		}
		fmt.Fprintf(w, "\t%s\n", r.Way)
	}
}
