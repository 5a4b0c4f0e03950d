package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/cluster/restore"
	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
)

func newRemoteRelease(sources *config.Sources) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "release CLUSTER",
		Short: "Let the old cluster delete the objects that a restored cluster holds",
		Long: `A restore holds the old cluster's objects that the restored cluster needs. This command
ends the hold. CLUSTER is the restored cluster's ID. "pulsemq remote list" shows the holds.

Run it after a drill. The old cluster then deletes the objects as they expire, and the
restored cluster loses their messages. Without --execute, nothing is changed.

Exit codes: 0 on success, 1 on failure or if the cluster has no hold, 2 for invalid usage
or configuration.`,
		Example: "  pulsemq remote release 19aff87248b4c8b64e3fa289049db252 --config /etc/pulsemq.yaml --execute",
		Args:    oneArgument("release needs one argument, the restored cluster's ID: pulsemq remote list shows the holds"),
	}
	execute := cmd.Flags().Bool("execute", false, "release the hold instead of showing it")
	return runOnBucket(cmd, sources, func(b *offlineBucket, output string, args []string) error {
		hold, err := restore.HoldOf(cmd.Context(), b, args[0])
		switch {
		case err != nil:
		case hold == nil:
			err = fmt.Errorf("cluster %s holds no objects in %s: use the ID of the restored cluster, which pulsemq remote list shows",
				core.Quote(args[0]), b.location)
		case *execute:
			err = restore.Release(cmd.Context(), b.options(restore.Options{Cluster: hold.Cluster}), hold.Holder)
		}
		if err != nil {
			return failure{exitFailure, b.explain(err)}
		}
		report := releaseReport{listedHoldOf(*hold), *execute}
		return printReport(cmd, output, report)
	})
}

type releaseReport struct {
	listedHold
	Executed bool `json:"executed"`
}

func (r releaseReport) writeText(w io.Writer) error {
	text := r.describe() + "\nNothing was changed. If you no longer need the restored cluster, add --execute to release them."
	if r.Executed {
		text = fmt.Sprintf("Released. Cluster %s may now delete the objects that cluster %s reads.", r.Cluster, r.Holder)
	}
	_, err := fmt.Fprintln(w, text)
	return err
}
