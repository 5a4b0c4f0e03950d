package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/backup"
)

func newBackup(s *session) *cobra.Command {
	var job backup.Job
	cmd := &cobra.Command{
		Use:   "backup FOLDER [TOPIC...]",
		Short: "Copy topics into a folder while the brokers serve",
		Long: `Copies the records of topics, all by default, up to where they end now, with the topics' own
settings, scheduled messages and schedules, how far their groups have come, and the settings
of queue groups. Into the same folder again it adds what is new.
MISSED are offsets that were deleted between two backups, or damaged. Users and grants are
not copied.`,
		Example: "  pulsectl backup /backups/monday\n  pulsectl backup /backups/orders orders orders.dead",
		Args:    folderArgument,
		RunE: func(cmd *cobra.Command, args []string) error {
			job.Folder, job.Topics = args[0], args[1:]
			return s.copyTopics(cmd.Context(), &job, job.Backup)
		},
	}
	cmd.Flags().BoolVar(&job.SkipDamaged, "skip-damaged", false,
		"go on behind records that the broker's disk has lost")
	return cmd
}

func newRestore(s *session) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "restore FOLDER [TOPIC...]",
		Short: "Make topics anew from a backup",
		Long: `Verifies a backup, then creates its topics, all by default, with their records and their
groups' places. Records keep partition, order, time, key and headers; offsets begin at 0.
It changes no topic that exists. Producers and consumers of the topics have to be stopped.`,
		Example: "  pulsectl restore /backups/monday --dry-run\n  pulsectl restore /backups/monday orders",
		Args:    folderArgument,
		RunE: func(cmd *cobra.Command, args []string) error {
			job := backup.Job{Folder: args[0], Topics: args[1:]}
			if dryRun {
				return s.printCopied(job.Verify(cmd.Context()))
			}
			return s.copyTopics(cmd.Context(), &job, job.Restore)
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only verify the backup; no broker is needed")
	return cmd
}

func folderArgument(cmd *cobra.Command, args []string) error {
	return oneArgument("FOLDER")(cmd, args[:min(len(args), 1)])
}

func (s *session) copyTopics(ctx context.Context, job *backup.Job,
	run func(context.Context) ([]backup.Summary, error)) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	job.Client, job.Timeout = client, s.timeout
	stop := s.progress(func() string { return counted(job.Copied.Load(), "record") })
	done, err := run(ctx)
	stop()
	return s.printCopied(done, err)
}

// printCopied shows the topics that were completed, also before an error.
func (s *session) printCopied(done []backup.Summary, err error) error {
	if s.output == outputJSON || len(done) == 0 && err != nil {
		return errors.Join(err, printJSON(s, done...))
	}
	var rows [][]string
	for _, t := range done {
		rows = append(rows, []string{printable(t.Topic), fmt.Sprint(t.Records),
			fmt.Sprint(t.Copied),
			fmt.Sprint(t.Missed), fmt.Sprint(t.Groups)})
	}
	err = errors.Join(err, s.table([]string{"TOPIC", "RECORDS", "COPIED", "MISSED", "GROUPS"},
		rows))
	for _, t := range done {
		if t.Scheduled > 0 || t.Schedules > 0 {
			fmt.Fprintf(s.out, "%s: also %s, %s\n", printable(t.Topic),
				counted(t.Scheduled, "scheduled message"), counted(t.Schedules, "schedule"))
		}
	}
	return err
}
