// Package longlog tests and measures what grows with a service's history: rebuilds, plans and verifications.
// Its benchmarks give the figures in bench/README.md.
package longlog
