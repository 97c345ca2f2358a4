package main

import "github.com/spf13/cobra"

func newClusterCanStop() *cobra.Command { return &cobra.Command{Use: "can-stop"} }
