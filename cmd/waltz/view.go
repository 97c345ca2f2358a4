package main

import "github.com/spf13/cobra"

func newView() *command {
	return newGroup(&cobra.Command{
		Use:     "view",
		Short:   "Check and repair the database of a service, a sink or an applier",
		Example: "  waltz view check --db sqlite:///var/backups/seats.db --log waltz://127.0.0.1:7171",
	}, newViewAccept(), newViewCheck(), newViewCross(), newViewDrop(), newViewForget())
}
