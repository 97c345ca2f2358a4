// Package e2e tests the guarantees of Waltz with real processes, files and sockets, and
// with the binaries that users get. The tests kill servers and workers with SIGKILL. They
// record everything that callers saw, and package history checks the record afterwards.
//
// A worker is an application that can be killed at any moment. It is this test binary,
// started again with WALTZ_E2E_WORKER set. Every process ends with its test.
//
// In make soak, the tests run with the counts and durations that the project promises. In
// other runs they are shorter; see package testrun.
package e2e
