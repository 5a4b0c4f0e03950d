package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/backup"
)

func newBackup(s *session) *cobra.Command {
	var job backup.Job
	var users usersChoice
	cmd := &cobra.Command{
		Use:   "backup DIR [TOPIC...]",
		Short: "Back up topics to a directory while the cluster is running",
		Long: `Backs up topics (all of them by default) up to their current end. The backup includes
messages, topic settings, scheduled messages, cron schedules, committed offsets, and queue
groups with their jobs' states. If the cluster has users or ACLs, the backup includes them
too, with their password hashes. To leave them out, add --users=false.

Your user must be allowed to see every group, and every topic unless you name some.

A later backup to the same directory copies only what is new. The MISSED column counts
offsets that were corrupt, or were deleted between two backups.`,
		Example: "  pulsectl backup /backups/monday\n  pulsectl backup /backups/orders orders orders.dead",
		Args:    dirArgument,
		RunE: func(cmd *cobra.Command, args []string) error {
			job.Dir, job.Topics = args[0], args[1:]
			if err := users.check(cmd, &job); err != nil {
				return err
			}
			return s.withJob(cmd.Context(), &job, func(ctx context.Context) error {
				if err := s.backUpUsers(ctx, &job, users); err != nil || users.only {
					return err
				}
				return s.copyTopics(ctx, &job, job.Backup)
			})
		},
	}
	users.declare(cmd, "back up", true)
	cmd.Flags().BoolVar(&job.SkipCorrupt, "skip-damaged", false,
		"skip corrupt messages instead of failing")
	cmd.Flags().BoolVar(&job.ReplaceRecreated, "replace-recreated", false,
		"if a topic was deleted and created again, move its earlier copy to DIR/replaced instead of failing")
	return cmd
}

func newRestore(s *session) *cobra.Command {
	var dryRun bool
	var match usersMatch
	var users usersChoice
	cmd := &cobra.Command{
		Use:   "restore DIR [TOPIC...]",
		Short: "Restore topics from a backup",
		Long: `Verifies a backup, then creates its topics (all of them by default) with their messages
and committed offsets. Messages keep their partition, offset, timestamp and expiration time.

A restore never changes an existing topic. Stop the topics' producers and consumers first.
If a restore is interrupted, run it again to continue. If no backup run has finished,
you must name the topics to salvage.

Users are restored only with --users. If the backup has deny ACLs that the cluster lacks,
you must choose between --users and --users=false.

Existing users are not changed either, unless you add --match-users. The users, passwords,
roles, permissions and quotas then match the backup, and all others are deleted. That never
changes your own user or an administrator. The exit code is 3 if an administrator differs
from the backup and is not named with --keep-user.`,
		Example: "  pulsectl restore /backups/monday --dry-run\n  pulsectl restore /backups/monday orders",
		Args:    dirArgument,
		RunE: func(cmd *cobra.Command, args []string) error {
			job := backup.Job{Dir: args[0], Topics: args[1:]}
			if err := users.check(cmd, &job); err != nil {
				return err
			}
			if err := match.check(users); err != nil {
				return err
			}
			if dryRun {
				return s.verifyBackup(cmd.Context(), &job, users)
			}
			if !users.only { // before any users are restored
				if err := job.CheckRestorable(); err != nil {
					return err
				}
			}
			return s.withJob(cmd.Context(), &job, func(ctx context.Context) error {
				findings := s.restoreUsers(ctx, &job, users, match)
				if users.only || findings != nil && findings != errFindings {
					return findings
				}
				return cmp.Or(s.copyTopics(ctx, &job, job.Restore), findings)
			})
		},
	}
	users.declare(cmd, "restore", false)
	match.declare(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "verify that the backup can be restored, without restoring it (needs no broker)")
	return cmd
}

func (s *session) verifyBackup(ctx context.Context, job *backup.Job, users usersChoice) error {
	if !users.only {
		if err := s.printCopied(job.Verify(ctx)); err != nil {
			return err
		}
	}
	if users.wanted() || !users.chosen {
		done, err := job.VerifyUsers(ctx)
		if err == nil {
			err = s.printUsers("Verified", done.Principals, done)
		}
		if err != nil && (users.chosen || !errors.Is(err, backup.ErrNoUsers)) {
			return err
		}
	}
	if s.output == outputJSON {
		return nil
	}
	_, err := fmt.Fprintln(s.out, "All checksums are valid. Nothing was restored (dry run).")
	return err
}

func dirArgument(cmd *cobra.Command, args []string) error {
	return oneArgument("DIR")(cmd, args[:min(len(args), 1)])
}

// withJob connects a job to the cluster while run runs.
func (s *session) withJob(ctx context.Context, job *backup.Job, run func(context.Context) error) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	job.Client, job.Timeout = client, s.timeout
	return run(ctx)
}

func (s *session) copyTopics(ctx context.Context, job *backup.Job,
	run func(context.Context) ([]backup.Summary, error)) error {
	stop := s.progress(func() string { return counted(job.Copied.Load(), "message") })
	done, err := run(ctx)
	stop()
	if err == nil {
		for _, name := range job.Deleted() {
			fmt.Fprintf(s.err, "skipped topic %s, which was deleted during the backup\n", printable(name))
		}
	}
	return s.printCopied(done, err)
}

// printCopied shows the topics that were completed, also before an error.
func (s *session) printCopied(done []backup.Summary, err error) error {
	if s.output == outputJSON || len(done) == 0 && err != nil {
		return errors.Join(err, printJSON(s, done...))
	}
	var rows [][]string
	for _, t := range done {
		rows = append(rows, []string{t.Topic, fmt.Sprint(t.Records),
			fmt.Sprint(t.Copied),
			fmt.Sprint(t.Missed), fmt.Sprint(t.Groups)})
	}
	err = errors.Join(err, s.table([]string{"TOPIC", "MESSAGES", "COPIED", "MISSED", "GROUPS"},
		rows))
	for _, t := range done {
		if t.Warning != "" {
			fmt.Fprintf(s.err, "warning: topic %s: %s\n", printable(t.Topic), printable(t.Warning))
		}
		if t.Archived > 0 {
			fmt.Fprintf(s.out, "%s: also includes %s\n", printable(t.Topic), counted(t.Archived, "archived dead job"))
		}
		if t.Scheduled > 0 || t.Schedules > 0 {
			fmt.Fprintf(s.out, "%s: also includes %s and %s\n", printable(t.Topic),
				counted(t.Scheduled, "scheduled message"), counted(t.Schedules, "cron schedule"))
		}
	}
	return err
}
