//go:build unix

package main

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

func newDebug(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "debug",
		Short: "Inspect a data directory offline",
		Long: `Reads the files of a local data directory without a broker. Only discard changes the
directory, and only export prints message payloads.`,
		Args: noArgument,
		RunE: func(*cobra.Command, []string) error {
			return usagef("missing subcommand, such as debug verify")
		},
	}
	cmd.AddCommand(newDebugDiscard(s), newDebugDump(s), newDebugExport(s), newDebugVerify(s))
	return cmd
}

func newDebugDump(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "dump-segment FILE",
		Short: "Print the contents of a storage file",
		Long: `Prints each entry of a segment (.log) with its offsets, index, term, generation and
batches. It also reads index (.index), state (.state) and journal (.jnl) files. If it finds
corruption, it reports it and exits with 1.

You can dump a file while a broker is writing to it, but a write in progress shows up as
torn.`,
		Example: `  pulsectl debug dump-segment data/topics/*/0/00000000000000000000-0000000001.log
  pulsectl debug dump-segment data/layout-1/shard-00/journal-0001.jnl -o json`,
		Args: oneArgument("FILE"),
		RunE: func(_ *cobra.Command, args []string) error {
			dir, err := posix.OpenDir(filepath.Dir(args[0]), posix.DirOptions{})
			if err != nil {
				return err
			}
			defer dir.Close()
			report := inspect.NewReport(s.out, s.output == outputJSON)
			err = inspect.Dump(dir.FS(), filepath.Base(args[0]), report)
			if err := errors.Join(err, report.Flush()); err != nil {
				return err
			}
			if report.Corruptions > 0 {
				return fmt.Errorf("%s is corrupt in %s", args[0], counted(report.Corruptions, "place"))
			}
			return nil
		},
	}
}

func newDebugVerify(s *session) *cobra.Command {
	var force bool
	var journalDir string
	cmd := &cobra.Command{
		Use:   "verify DIR",
		Short: "Check a data directory for corruption",
		Long: `Reads the whole data directory and reports each corruption with its file, position and
lost offsets. Journals, segments, indexes and state files are checked individually and
against each other. A torn write left by a crash is reported, but does not count as
corruption. The command exits with 1 if it finds corruption.

It refuses a directory that a broker is using, because writes in progress would look
corrupt. Use --force to read it anyway.

If the broker uses storage.journal-dir, the command finds that directory by itself. To verify
a copy, give the copy of the journal directory with --journal-dir.`,
		Example: `  pulsectl debug verify ./data
  pulsectl debug verify ./data -o json`,
		Args: oneArgument("DIR"),
		RunE: func(_ *cobra.Command, args []string) error {
			dir, err := posix.OpenDir(args[0], posix.DirOptions{Lock: !force})
			if errors.Is(err, posix.ErrLocked) {
				return fmt.Errorf("%w; use --force to verify it anyway", err)
			}
			if err != nil {
				return err
			}
			defer dir.Close()
			journal, err := openJournalDir(dir, journalDir, force)
			if err != nil {
				return err
			}
			if journal != dir {
				defer journal.Close()
			}
			report := inspect.NewReport(s.out, s.output == outputJSON)
			files := newReadFiles(dir.FS())
			journalFiles := core.FS(files)
			if journal != dir {
				journalFiles = journal.FS()
			}
			stop := s.progress(files.progress)
			summary, err := inspect.VerifyWithJournal(files, journalFiles, report)
			stop()
			if err := errors.Join(err, report.Flush()); err != nil {
				return err
			}
			if !summary.Healthy() {
				return fmt.Errorf("%s is corrupt; see the report for details", args[0])
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "verify the directory even if a broker is using it")
	cmd.Flags().StringVar(&journalDir, "journal-dir", "",
		"`directory` of the journal, if it has moved since the broker last ran")
	return cmd
}

// openJournalDir opens the directory that holds a data directory's journal, which may be the data
// directory itself. If path is not empty, it replaces the path that the data directory records.
func openJournalDir(dataDir *posix.Dir, path string, force bool) (*posix.Dir, error) {
	var layout format.Layout
	id, _, err := format.ReadIdentity(dataDir.FS())
	if err == nil {
		layout, err = format.ReadLayout(dataDir.FS(), id)
	}
	known := err == nil // otherwise the report describes what is wrong with meta/
	if known && layout.JournalDir.Path == "" && path != "" {
		return nil, fmt.Errorf("%s holds its own journal; leave out --journal-dir", dataDir.Path())
	}
	if path = cmp.Or(path, layout.JournalDir.Path); path == "" {
		return dataDir, nil
	}
	dir, err := posix.OpenDir(path, posix.DirOptions{Lock: !force})
	if err == nil && known {
		if _, err = layout.JournalDir.Check(dir.FS(), id); err != nil {
			_ = dir.Close()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("cannot use the journal directory %q: %w; give the right one with --journal-dir",
			path, err)
	}
	return dir, nil
}
