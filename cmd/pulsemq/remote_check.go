package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

func newRemoteCheck(sources *config.Sources) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Test whether the bucket works",
		Long: `Tests whether the bucket in remote.url exists and does everything that the broker needs.
It puts, reads, lists and deletes five small objects under a new prefix, and checks that an
S3 server rejects an upload with a wrong checksum. It touches nothing else. If the data
directory's cluster has nothing in the bucket, it says so.

Exit codes: 0 if the bucket works, 1 if it doesn't, 2 for invalid usage or configuration.`,
		Example: `  pulsemq remote check --config /etc/pulsemq.yaml
  pulsemq remote check --set remote.url=s3://archive/pulsemq`,
		Args: cobra.NoArgs,
	}
	return runOnBucket(cmd, sources, func(b *offlineBucket, output string, _ []string) error {
		if dir := b.config.Storage.DataDir; b.config.Remote.URL == "" {
			if _, err := os.Stat(dir); err != nil {
				return failure{exitUsage, fmt.Errorf("remote.url is not set, and the data directory %s does not exist yet: set remote.url, or start the broker once", dir)}
			}
		}
		results := bucket.Check(cmd.Context(), b.store)
		write, warning := writeCheckText, missingCluster(cmd.Context(), b.config, b.store, results)
		if output == "json" {
			write = writeCheckJSON
		}
		if err := write(cmd.OutOrStdout(), b.location, results); err != nil || results[len(results)-1].Err != nil {
			return failure{exitFailure, err}
		}
		_, err := io.WriteString(cmd.ErrOrStderr(), warning)
		return err
	})
}

// missingCluster returns a warning if a working bucket has no snapshot of the data directory's cluster.
// A mistyped prefix and an unmounted directory pass every other step.
func missingCluster(ctx context.Context, c *core.Config, store bucket.Store, results []bucket.CheckResult) string {
	if _, err := os.Stat(c.Storage.DataDir); err != nil || results[len(results)-1].Err != nil {
		return ""
	}
	directory, err := posix.OpenDir(c.Storage.DataDir, posix.DirOptions{})
	if err != nil {
		return ""
	}
	defer directory.Close()
	_, cluster, err := format.ReadIdentity(directory.FS())
	if err != nil {
		return "" // the broker has not started yet
	}
	list := &core.BucketOp{Kind: core.BucketList, Key: object.MetadataPrefix(cluster), Limit: 1}
	if store.Do(ctx, list); list.Err != nil || len(list.Keys) > 0 {
		return ""
	}
	return fmt.Sprintf("Warning: the bucket has nothing of this node's cluster, %s. If the cluster has tiered topics, remote.url is wrong or not mounted.\n", cluster)
}

func writeCheckText(w io.Writer, location string, results []bucket.CheckResult) error {
	text, verdict := "", "is ready for tiered storage"
	for _, r := range results {
		if r.Err == nil {
			text += fmt.Sprintf("ok      %-9s %v\n", r.Name, r.Took.Round(100*time.Microsecond))
		} else {
			text += fmt.Sprintf("FAILED  %-9s %v\n", r.Name, r.Err)
			verdict = "can't be used"
		}
	}
	_, err := fmt.Fprintf(w, "%s%s %s.\n", text, location, verdict)
	return err
}

func writeCheckJSON(w io.Writer, location string, results []bucket.CheckResult) error {
	type step struct {
		Name    string  `json:"name"`
		Seconds float64 `json:"seconds"`
		Error   string  `json:"error,omitempty"`
	}
	report := struct {
		URL   string `json:"url"`
		OK    bool   `json:"ok"`
		Steps []step `json:"steps"`
	}{URL: location, OK: true}
	for _, r := range results {
		s := step{Name: r.Name, Seconds: r.Took.Seconds()}
		if r.Err != nil {
			s.Error, report.OK = r.Err.Error(), false
		}
		report.Steps = append(report.Steps, s)
	}
	return json.NewEncoder(w).Encode(report)
}
