// Package bench is the harness of the benchmarks: closed and open loops with their latencies, CPU
// meters, runs that take turns, and views in scratch tables. The workloads are in the packages below it:
//
//	logbench       appends and reads
//	applybench     appliers against hand-written SQL
//	sinkbench      a sink against hand-written handlers
//	viewsbench     materialized views against no views, a full refresh and pg_ivm
//	transferbench  a service, or transaction contexts, against plain SQL
package bench
