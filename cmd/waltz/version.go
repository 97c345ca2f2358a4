package main

import (
	"context"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/rpc/version"
)

type versionResult struct {
	Version   string `json:"version"`
	Module    string `json:"module"` // the version of the Go module, which may be a pseudo-version
	Revision  string `json:"revision"`
	GoVersion string `json:"go_version"`
	OS        string `json:"os"`
	Arch      string `json:"arch"`
}

func newVersion() *command {
	return newCommand(runVersion, &cobra.Command{
		Use:     "version",
		Short:   "Print the version of this binary",
		Example: "  waltz version --output json",
		Args:    cobra.NoArgs,
	})
}

func runVersion(_ context.Context, cmd *invocation, _ []string) error {
	return printObject(cmd, buildVersion())
}

// addVersionFlag makes --version print what the command version prints. Cobra's own flag would
// ignore --output.
func addVersionFlag(root *command) {
	wanted := root.Flags().Bool("version", false, "print the version of this binary")
	root.run = func(_ context.Context, cmd *invocation, _ []string) error {
		if *wanted {
			return printObject(cmd, buildVersion())
		}
		return root.Help()
	}
}

// buildVersion returns the release's number, and what the Go linker recorded about this build.
func buildVersion() versionResult {
	v := versionResult{Version: version.Own().Release, Module: "unknown", Revision: "unknown", GoVersion: runtime.Version(), OS: runtime.GOOS, Arch: runtime.GOARCH}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return v
	}
	v.Module = info.Main.Version
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			v.Revision = s.Value
		}
	}
	return v
}
