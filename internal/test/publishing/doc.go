// Package publishing tests what SQL readers can rely on when views change. Each test runs for all owners
// of views: sinks, reports and fixed names. The package has only tests.
package publishing
