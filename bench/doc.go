// Command bench runs those benchmarks of the [performance page] that start a log of their own:
//
//	go run ./bench                      appends and reads on one node (make bench)
//	go run ./bench cluster3 -kill       the same on three storages, of which one is then killed (make cluster3)
//	go run ./bench transfers -db URL    a service against well-written SQL on PostgreSQL
//
// It prints tables. With -format bench, the first two print Go's benchmark format, for benchstat:
//
//	make build
//	go run ./bench -format bench -count 5 > old.txt
//	go tool -modfile=tools/go.mod benchstat old.txt new.txt
//
// [performance page]: https://github.com/waltz-log/waltz/blob/main/docs/performance.md
package main
