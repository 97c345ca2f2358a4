// Package reads measures a service's reads against plain SQL, for bench/README.md. The load is workload B of YCSB,
// written from its description: 95% reads and 5% updates of 10,000 records of 1 kB, with Zipfian keys. It adds a list
// of an owner's ten records, and a report. Everything listens only on loopback.
package reads
