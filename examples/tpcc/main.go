// Command tpcc runs a workload that is derived from TPC-C, on Waltz or on PostgreSQL alone.
//
//	tpcc load  FLAGS   fills an empty log and database
//	tpcc run   FLAGS   measures the rate
//	tpcc check FLAGS   checks the consistency conditions
//	tpcc serve FLAGS   serves the transactions over HTTP
package main

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"runtime/pprof"
	"syscall"
	"time"

	"golang.org/x/time/rate"

	"github.com/waltz-log/waltz/examples/tpcc/spec"
	"github.com/waltz-log/waltz/examples/tpcc/wholesale"
)

type options struct {
	log, db, listen, profile      string
	rival, preload, whole, hints  bool
	warehouses, terminals, shrink int
	warmUp, duration              time.Duration
}

func main() {
	var o options
	flags := flag.NewFlagSet("tpcc load|run|check|serve", flag.ExitOnError)
	flags.StringVar(&o.log, "log", "file:///var/tmp/tpcc-log", "the log")
	flags.StringVar(&o.db, "db", "sqlite:///var/tmp/tpcc.db", "the database: postgres://..., mysql://... or sqlite://...")
	flags.BoolVar(&o.rival, "plpgsql", false, "use functions in PostgreSQL, and no log")
	flags.IntVar(&o.warehouses, "warehouses", 4, "the number of warehouses")
	flags.IntVar(&o.shrink, "shrink", 1, "divide the numbers of items and customers by this")
	flags.IntVar(&o.terminals, "terminals", 64, "the number of terminals")
	flags.BoolVar(&o.preload, "preload", true, "read the items, the stock and the customers into memory before a run")
	flags.BoolVar(&o.whole, "whole-deliveries", false, "deliver in all ten districts with one transaction")
	flags.BoolVar(&o.hints, "hints", true, "tell each delivery which order was last delivered in its district")
	flags.DurationVar(&o.warmUp, "warm-up", 30*time.Second, "how long to run before measuring")
	flags.DurationVar(&o.duration, "duration", 30*time.Second, "how long to measure")
	flags.StringVar(&o.profile, "cpuprofile", "", "a file for a CPU profile of the measurement")
	flags.StringVar(&o.listen, "listen", "127.0.0.1:8080", "address for HTTP requests")
	commands := map[string]func(context.Context) error{"load": o.load, "run": o.run, "check": o.check, "serve": o.serve}
	if len(os.Args) < 2 || commands[os.Args[1]] == nil {
		flags.Usage()
		os.Exit(2)
	}
	_ = flags.Parse(os.Args[2:]) // exits after an error
	if o.warehouses < 1 || o.warehouses > 1000 || o.shrink < 1 || o.shrink > 1000 || o.terminals < 1 {
		log.Fatal("-warehouses and -shrink must be 1 to 1,000, and -terminals at least 1")
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := commands[os.Args[1]](ctx); err != nil {
		log.Fatal(err)
	}
}

func (o *options) population() spec.Scale {
	scale := spec.FullScale(int32(o.warehouses))
	scale.Items /= int32(o.shrink)
	scale.Customers /= int32(o.shrink)
	return scale
}

func (o *options) load(ctx context.Context) error {
	return o.withSystem(ctx, func(ctx context.Context, system spec.System) error {
		var items int
		if err := o.withDB(func(db *sql.DB) error {
			return db.QueryRowContext(ctx, `SELECT count(*) FROM items`).Scan(&items)
		}); err != nil {
			return err
		}
		if items > 0 {
			return errors.New("the tables have rows already: load into an empty log and an empty database")
		}
		if err := o.exec(ctx, o.driver().prepare); err != nil {
			return err
		}
		every := rate.Sometimes{Interval: 5 * time.Second}
		err := spec.Load(ctx, system, o.population(), func(rows int) {
			every.Do(func() { log.Printf("loading: %d rows", rows) })
		})
		if err != nil {
			return err
		}
		return o.exec(ctx, o.driver().analyze)
	})
}

func (o *options) run(ctx context.Context) error {
	terminals := make([]*spec.Terminal, o.terminals)
	seed := uint64(time.Now().UnixNano())
	for i := range terminals {
		terminals[i] = spec.NewTerminal(o.population(), seed, int32(i))
	}
	return o.withSystem(ctx, func(ctx context.Context, system spec.System) error {
		if service, is := system.(wholesale.System); is && o.preload {
			log.Print("preloading")
			if err := service.Preload(ctx, o.population()); err != nil {
				return err
			}
		}
		log.Printf("warming up for %s", o.warmUp)
		if _, err := spec.Run(ctx, system, terminals, o.warmUp); err != nil {
			return err
		}
		if o.profile != "" {
			file, err := os.Create(o.profile)
			if err != nil {
				return err
			}
			defer file.Close()
			if err := pprof.StartCPUProfile(file); err != nil {
				return err
			}
			defer pprof.StopCPUProfile()
		}
		log.Printf("measuring for %s", o.duration)
		result, err := spec.Run(ctx, system, terminals, o.duration)
		if err != nil {
			return err
		}
		fmt.Println(result)
		return nil
	})
}

func (o *options) check(ctx context.Context) error {
	return o.withSystem(ctx, func(ctx context.Context, _ spec.System) error {
		err := o.withDB(func(db *sql.DB) error { return spec.Check(ctx, db, o.population()) })
		if err == nil {
			fmt.Println("all 12 consistency conditions hold")
		}
		return err
	})
}

func (o *options) serve(ctx context.Context) error {
	if o.rival {
		return errors.New("only the service serves HTTP: omit -plpgsql")
	}
	s, err := o.openService(ctx)
	if err != nil {
		return err
	}
	return s.Serve(ctx, o.listen, wholesale.Routes(s))
}
