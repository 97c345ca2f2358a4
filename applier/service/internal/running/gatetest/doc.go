// Package gatetest judges package admission, and what the status says of overload. It generates
// workloads from seeds, runs each in virtual time with the gate and without it, and compares the results.
//
// To see one workload second by second, run WALTZ_CHECK=1 go test -v -run 'TestTheGate/seed=17$'.
// For a seed that the soak has drawn, set WALTZ_SOAK=1 instead, and WALTZ_SEED to that seed.
package gatetest
