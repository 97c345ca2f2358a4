package main

import "github.com/spf13/cobra"

func newClusterRebuild() *cobra.Command { return &cobra.Command{Use: "rebuild-metadata"} }
