package service_test

import (
	"context"
	"log"
	"os"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
)

func ExampleOptions_partitions() {
	ctx := context.Background()
	var events []service.Event // the service's kinds and reactions

	set, err := applier.ParsePartitions(os.Getenv("PARTITIONS")) // "0-3" for one database, "4-7" for the other
	if err != nil {
		log.Fatal(err)
	}
	s, err := service.Open(ctx, service.Options{
		Name: "shop", Log: os.Getenv("LOG"), Database: postgres.At(os.Getenv("DATABASE")), Partitions: set,
	}, events...)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(s.Serve(ctx, ":8080", nil))
}
