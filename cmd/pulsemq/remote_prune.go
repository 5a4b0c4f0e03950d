package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/words"
	"github.com/pulsemq/pulsemq/cluster/restore"
	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
)

func newRemotePrune(sources *config.Sources) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "prune CLUSTER",
		Short: "Delete the objects of a replaced cluster that nothing needs anymore",
		Long: `A restored cluster reads the old cluster's objects, and never deletes them. This command
deletes those that no other cluster in the bucket needs anymore. CLUSTER is the old cluster's
ID. The restored cluster may be running.

Afterward, the old cluster is fenced, and restoring it would lose messages and committed
offsets. Without --execute, nothing is changed.

Exit codes: 0 on success, 1 on failure, 2 for invalid usage or configuration.`,
		Example: "  pulsemq remote prune 6f1c9a0e52d84b7f8a3e1d20c4b5967a --config /etc/pulsemq.yaml --execute",
		Args:    oneArgument("prune needs one argument, the old cluster's ID: pulsemq remote list shows the IDs"),
	}
	execute := cmd.Flags().Bool("execute", false, "delete the objects instead of counting them")
	force := cmd.Flags().Bool("force", false, "prune the cluster even if it has uploaded since it was restored")
	return runOnBucket(cmd, sources, func(b *offlineBucket, output string, args []string) error {
		p, err := restore.NewPruning(cmd.Context(), b.options(restore.Options{Cluster: args[0], Force: *force}))
		if err != nil {
			return failure{exitFailure, fmt.Errorf("nothing was deleted: %w", b.explain(err))}
		}
		if *execute {
			if err := p.Execute(cmd.Context()); err != nil {
				return failure{exitFailure, fmt.Errorf("some objects were not deleted; run the command again: %w", err)}
			}
		}
		report := pruneReport{*execute, totalOf(p.Unused), totalOf(p.Kept), append([]string{}, p.Unknown...)}
		return printReport(cmd, output, report)
	})
}

type pruneReport struct {
	Executed bool        `json:"executed"`
	Unused   objectTotal `json:"unused"`
	Kept     objectTotal `json:"kept"`
	Unknown  []string    `json:"unknown"`
}

type objectTotal struct {
	Objects int   `json:"objects"`
	Bytes   int64 `json:"bytes"`
}

func totalOf(keys []core.BucketKey) objectTotal {
	t := objectTotal{Objects: len(keys)}
	for _, k := range keys {
		t.Bytes += k.Size
	}
	return t
}

func (t objectTotal) String() string {
	return fmt.Sprintf("%s (%s)", words.Counted(t.Objects, "object"), words.Bytes(float64(t.Bytes)))
}

func (r pruneReport) writeText(w io.Writer) error {
	var b strings.Builder
	for _, prefix := range r.Unknown {
		fmt.Fprintf(&b, "Keeping all of %s, because the restored partition has no intact restore point.\n", prefix)
	}
	if r.Executed {
		fmt.Fprintf(&b, "Deleted %v. Still in use: %v.\n", r.Unused, r.Kept)
	} else {
		fmt.Fprintf(&b, "Would delete %v. Still in use: %v.\nNothing was changed. Add --execute to delete them.\n", r.Unused, r.Kept)
	}
	_, err := io.WriteString(w, b.String())
	return err
}
