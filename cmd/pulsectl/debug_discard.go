//go:build unix

package main

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

func newDebugDiscard(s *session) *cobra.Command {
	var id uint64
	var c change
	cmd := &cobra.Command{
		Use:   "discard DIR --partition-id ID",
		Short: "Make a node copy one replica again",
		Long: `Marks one replica in a stopped node's data directory. At its next startup, the node moves the
replica's files to quarantine/ and copies the partition from its leader. It ignores the mark
and logs a warning if it has no such replica, or the partition's only one. The command fails
if the broker is not part of a cluster.

The partition loses the messages that no other replica has, and the newest ones may not be in
those files. Save them first with debug export.`,
		Example: `  pulsectl debug discard ./data --partition-id 4294967312 --execute`,
		Args:    oneArgument("DIR"),
		RunE: func(_ *cobra.Command, args []string) error {
			if id == 0 {
				return usagef("--partition-id is required; the node's log has it as partition_id")
			}
			dir, err := posix.OpenDir(args[0], posix.DirOptions{Lock: true})
			if err != nil {
				return err
			}
			defer dir.Close()
			if _, _, err := format.ReadIdentity(dir.FS()); err != nil {
				return fmt.Errorf("%s is not a data directory: %w", args[0], err)
			}
			if isStandalone(dir, core.PartitionID(id)) {
				return fmt.Errorf("%s belongs to a single broker, which never discards a partition's only replica; "+
					"save the messages with pulsectl debug export, then delete the topic and create it again", args[0])
			}
			if c.dryRun {
				fmt.Fprintf(s.out, "would discard the replica of partition ID %d; add --execute to do it\n", id)
				return nil
			}
			if err := requestDiscard(dir.FS(), core.PartitionID(id)); err != nil {
				return err
			}
			fmt.Fprintf(s.out, "the node will discard its replica of partition ID %d when it starts, unless that is the only replica\n", id)
			return nil
		},
	}
	cmd.Flags().Uint64Var(&id, "partition-id", 0, "the partition's `ID` in the node's log, which is not its number in the topic")
	c.flags(cmd)
	return cmd
}

// isStandalone reports whether a data directory is known to belong to a broker without a cluster.
func isStandalone(dir *posix.Dir, id core.PartitionID) bool {
	journal, err := openJournalDir(dir, "", false)
	if err != nil {
		return false
	}
	if journal != dir {
		defer journal.Close()
	}
	return inspect.IsStandalone(dir.FS(), journal.FS(), id)
}

func requestDiscard(files core.FS, id core.PartitionID) error {
	f, err := files.Create(format.DiscardPath(id))
	if errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close(), files.SyncDir("."))
}
