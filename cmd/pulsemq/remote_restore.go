package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/cluster/restore"
	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
)

// restoreProgressInterval is how often a long restore says how far it has come.
const restoreProgressInterval = 5 * time.Second

// exitLoss is the exit code of a restore whose --verify has found lost messages.
const exitLoss = 3

func newRemoteRestore(sources *config.Sources) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore CLUSTER",
		Short: "Restore a lost cluster or broker from the bucket",
		Long: `Fills an empty data directory with a cluster's topics, users and groups from the bucket.
Each partition comes back as it was at its newest restore point. Topics that were not
tiered come back with only their settings and cron schedules. "pulsemq remote list" shows
the IDs of the clusters.

If a restore point or a metadata snapshot is corrupt, the restore uses an older one, and
takes the later messages from their objects. It lists what it has done under "Warnings".

Without --execute, this command downloads and checks everything that a restore needs, looks
for the offloaded objects, and changes nothing. Run it as the broker's user, with the
broker's configuration. Afterward, start the broker. To get a cluster, also start the other
nodes, with empty data directories.

The restored cluster has a new ID. It reads the old cluster's objects, but never changes
or deletes them. If the old cluster is running, it continues to upload and offload. The
restore holds the objects that it needs, so the old cluster keeps them until you run
"pulsemq remote release". A restore that fails leaves the bucket as it was. If a restore
is interrupted, run it again.

Exit codes: 0 on success, 1 on failure, 2 for invalid usage or configuration, 3 if
--verify finds that messages are lost.`,
		Example: `  pulsemq remote restore 6f1c9a0e52d84b7f8a3e1d20c4b5967a --config /etc/pulsemq.yaml
  pulsemq remote restore 6f1c9a0e52d84b7f8a3e1d20c4b5967a --config /etc/pulsemq.yaml --execute`,
		Args: oneArgument("restore needs one argument, the cluster's ID: pulsemq remote list shows the IDs"),
	}
	var o restore.Options
	flags := cmd.Flags()
	execute := flags.Bool("execute", false, "restore the cluster instead of showing what would be restored")
	rehearsal := flags.Bool("rehearsal", false, "don't hold the old cluster's objects")
	fence := flags.Bool("fence", false, "after the restore, stop the old cluster's uploads, offloading and deletions")
	cmd.MarkFlagsMutuallyExclusive("rehearsal", "fence")
	flags.StringVar(&o.Retention, "retention", "",
		"raise retention.ms of the tiered topics to this `duration`, or to unlimited (default: enough to keep the messages that expired during the outage)")
	flags.BoolVar(&o.Verify, "verify", false, "also download every offloaded object, and check its contents")
	flags.StringVar(&o.Snapshot, "snapshot", "", "use the metadata snapshot with this `key` instead of the newest")
	flags.StringArrayVar(&o.Skip, "skip", nil, "leave out the corrupt restore point or object with this `key` (repeatable)")
	return runOnBucket(cmd, sources, func(b *offlineBucket, output string, args []string) error {
		if flags.Changed("retention") {
			if _, faults := core.ParseTopicConfig(map[string]string{"retention.ms": o.Retention},
				b.config.TopicDefaults()); faults != nil {
				return fmt.Errorf("--retention %s: %s", core.Quote(o.Retention), faults[0].Problem)
			}
		}
		ctx, release := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
		defer release()
		context.AfterFunc(ctx, release) // a second signal ends the cleanup
		o.Cluster, o.KeepExpired, o.Hold = args[0], true, !*rehearsal
		report, err := restoreCluster(ctx, b, o, *execute, *fence, cmd.ErrOrStderr())
		if err == nil {
			err = printReport(cmd, output, report)
		}
		if err != nil {
			return failure{exitFailure, err}
		}
		if o.Verify && slices.ContainsFunc(report.Warnings, func(w restore.Warning) bool { return w.Loss }) {
			return failure{exitLoss, errors.New("some messages are missing or corrupt in the bucket")}
		}
		return nil
	})
}

// restoreReport is the output of pulsemq remote restore.
type restoreReport struct {
	clusterContents
	DataDir    string            `json:"data_dir"`
	Executed   bool              `json:"executed"`
	Rehearsal  bool              `json:"rehearsal,omitempty"`
	NewCluster string            `json:"new_cluster,omitempty"`
	Warnings   []restore.Warning `json:"warnings,omitempty"`
	Held       bool              `json:"held,omitempty"`
	Fenced     bool              `json:"fenced,omitempty"`
}

func restoreCluster(ctx context.Context, b *offlineBucket, o restore.Options, execute, fence bool,
	progress io.Writer) (*restoreReport, error) {
	dir := b.config.Storage.DataDir
	if err := checkRestorable(dir); err != nil {
		return nil, fmt.Errorf("cannot restore into %s: %w", dir, err)
	}
	plan, err := b.plan(ctx, o)
	if err != nil {
		return nil, err
	}
	report := &restoreReport{DataDir: dir, Executed: execute, Rehearsal: !o.Hold}
	verb, reportedAt := "Checked", time.Now()
	target := restore.Target{Rand: rand.Reader, Now: time.Now(), Log: newLogger(progress, b.config),
		Progress: func(done, total int) {
			if time.Since(reportedAt) >= restoreProgressInterval {
				reportedAt = time.Now()
				fmt.Fprintf(progress, "%s %d of %d partitions.\n", verb, done, total)
			}
		}}
	if execute {
		verb = "Restored"
		report.NewCluster, err = executeRestore(ctx, plan, dir, target)
	} else {
		err = plan.DryRun(ctx, target)
	}
	if err != nil {
		return nil, err
	}
	report.clusterContents, report.Warnings = describeContents(plan), plan.Warnings
	report.Held = plan.Held
	if level := plan.Snapshot.State.FeatureLevel(); o.Hold && !fence && level < core.LevelOperations {
		report.Warnings = append(report.Warnings, restore.Warning{Partition: -1, Text: fmt.Sprintf(
			"The old cluster is at feature %v, so it may run release 0.4 or earlier, which ignores holds. Unless this is a drill, keep it stopped or upgrade it. --fence also stops release 0.4 from deleting objects.",
			level)})
	}
	if report.Fenced = execute && fence; report.Fenced {
		if err := restore.Fence(ctx, b, o.Cluster); err != nil {
			return nil, fmt.Errorf("the restore is complete, but the old cluster could not be fenced, so keep it stopped: %w", err)
		}
	}
	return report, nil
}

func executeRestore(ctx context.Context, plan *restore.Plan, dir string, target restore.Target) (string, error) {
	directory, err := disk.Open(dir, disk.Options{Driver: core.DiskPosix})
	if err != nil {
		return "", fmt.Errorf("cannot open the data directory %s: %w", dir, err)
	}
	defer directory.Close()
	target.Files = directory.FS()
	id, err := plan.Execute(ctx, target)
	if err != nil {
		return "", fmt.Errorf("%w\nThe restore is incomplete, and no broker will start on %s until you run it again", err, dir)
	}
	return id, nil
}

// checkRestorable checks a data directory without creating or locking it.
func checkRestorable(dir string) error {
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	directory, err := posix.OpenDir(dir, posix.DirOptions{})
	if err != nil {
		return err
	}
	defer directory.Close()
	_, err = datadir.CheckRestorable(directory.FS())
	return err
}

func (r *restoreReport) writeText(w io.Writer) error {
	if err := r.clusterContents.writeText(w); err != nil {
		return err
	}
	text := fmt.Sprintf("\nNothing was changed. Add --execute to restore this cluster into %s.\n", r.DataDir)
	if r.Executed {
		text = fmt.Sprintf("\nRestored into %s as the new cluster %s.\n"+
			"Start the broker now. To get a cluster, also start the other nodes with empty data directories.\n"+
			"Keep the old cluster's objects in the bucket, because the new cluster reads them.\n", r.DataDir, r.NewCluster)
	}
	switch {
	case r.Rehearsal:
		text += "This is a rehearsal. The old cluster keeps the bucket, and may delete objects that the new one reads.\n"
	case r.Fenced:
		text += "The old cluster is fenced: if it comes back, it uploads and deletes nothing.\n"
	case r.Held:
		text += fmt.Sprintf("They are held for it. If this was a drill, end it with: pulsemq remote release %s --execute\n", r.NewCluster)
	}
	_, err := io.WriteString(w, warningsText(r.Warnings)+text)
	return err
}

func warningsText(warnings []restore.Warning) string {
	var text strings.Builder
	if len(warnings) > 0 {
		text.WriteString("\nWarnings:\n")
	}
	for _, w := range warnings {
		switch {
		case w.Topic == "":
			fmt.Fprintf(&text, "  %s\n", w.Text)
		case w.Partition < 0:
			fmt.Fprintf(&text, "  Topic %s: %s\n", w.Topic, w.Text)
		default:
			fmt.Fprintf(&text, "  Topic %s partition %d: %s\n", w.Topic, w.Partition, w.Text)
		}
	}
	return text.String()
}
