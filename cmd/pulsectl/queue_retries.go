package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newQueueRetries(s *session) *cobra.Command {
	var count int
	cmd := &cobra.Command{
		Use:   "retries GROUP",
		Short: "List the jobs that are waiting for a retry, with their last errors",
		Long: `Lists the jobs that are waiting for a retry delay or a snooze to end, by topic, partition
and offset. To end the wait, pass a JOB to pulsectl queue retry or pulsectl queue cancel.`,
		Example:           "  pulsectl queue retries mailer\n  pulsectl queue retries mailer -n 1000 -o json",
		Args:              oneArgument("GROUP"),
		ValidArgsFunction: s.groupNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			if count < 1 {
				return usagef("-n %d: must be at least 1", count)
			}
			return s.look(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				return s.printRetries(ctx, a, args[0], count)
			})
		},
	}
	cmd.Flags().IntVarP(&count, "count", "n", 20, "maximum number of jobs to show")
	return cmd
}

func (s *session) printRetries(ctx context.Context, a *pulsemq.Admin, group string,
	count int) error {
	group, err := queueGroupNamed(ctx, a, group)
	if err != nil {
		return err
	}
	list, err := operate.ListRetries(ctx, a, group, count)
	if err != nil {
		return err
	}
	if list.More {
		s.omitted = "more jobs are waiting for a retry; raise -n to see them"
	}
	if s.output == outputJSON {
		return printJSON(s, list.Items...)
	}
	t := topTable{header: []string{"JOB", "ATTEMPTS", "DUE", "LAST ERROR"}}
	for _, job := range list.Items {
		t.add(job.JobRef, job.Attempts, job.Due.Format(time.RFC3339),
			cmp.Or(printable(job.Error), "-"))
	}
	return s.table(t.header, t.rows)
}

func newQueueRetry(s *session) *cobra.Command {
	return s.endRetriesCommand(false, &cobra.Command{
		Use:   "retry GROUP (--job JOB | --all)",
		Short: "Retry waiting jobs now",
		Long: `Shows how many jobs would be retried without waiting for their delay or snooze to end. Add
--execute to retry them. Each job keeps its attempt count.

To run a permanently failed job again, use pulsectl queue failed.`,
		Example: `  pulsectl queue retry mailer --job emails/0@17 --execute
  pulsectl queue retry mailer --all --execute`,
	})
}

func newQueueCancel(s *session) *cobra.Command {
	return s.endRetriesCommand(true, &cobra.Command{
		Use:   "cancel GROUP (--job JOB | --all)",
		Short: "Dead-letter jobs that are waiting for a retry",
		Long: `Shows how many pending retries would be canceled. Add --execute to cancel them. The jobs are
dead-lettered as if a worker had rejected them. Without a dead-letter topic, they are dead
until you run pulsectl queue requeue.

A job that is in flight cannot be canceled, because the broker cannot stop its handler.`,
		Example: "  pulsectl queue cancel mailer --job emails/0@17 --execute",
	})
}

// endedRetries is the JSON output of queue retry and queue cancel.
type endedRetries struct {
	Group    string `json:"group"`
	Jobs     int64  `json:"jobs"`
	Executed bool   `json:"executed"`
}

// endRetriesCommand completes queue retry and queue cancel, which differ only in the outcome.
func (s *session) endRetriesCommand(cancel bool, cmd *cobra.Command) *cobra.Command {
	var c change
	var job string
	var all bool
	cmd.Args, cmd.ValidArgsFunction = oneArgument("GROUP"), s.groupNames
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if all == cmd.Flags().Changed("job") {
			return usagef("specify exactly one of --job and --all")
		}
		end := operate.EndRetries{Group: args[0], Cancel: cancel, Execute: c.execute}
		if !all {
			if end.Job, err = parseJob(job); err != nil {
				return err
			}
		}
		return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
			return s.endRetries(ctx, a, end)
		})
	}
	cmd.Flags().StringVar(&job, "job", "", "a single job, as TOPIC/PARTITION@OFFSET (see pulsectl queue retries)")
	cmd.Flags().BoolVar(&all, "all", false, "all of the group's retrying jobs")
	c.flags(cmd)
	return cmd
}

func parseJob(text string) (*operate.JobRef, error) {
	job, err := operate.ParseJob(text)
	if err != nil {
		return nil, usagef("--job %w", err)
	}
	return job, nil
}

func (s *session) endRetries(ctx context.Context, a *pulsemq.Admin, end operate.EndRetries) error {
	if err := wantQueueGroup(ctx, a, end.Group); err != nil {
		return err
	}
	jobs, err := end.Run(ctx, a)
	if err != nil {
		return err
	}
	if s.output == outputJSON {
		return printJSON(s, endedRetries{end.Group, jobs, end.Execute})
	}
	format := "Would retry %s now. Nothing was changed; add --execute to apply.\n"
	switch {
	case end.Cancel && end.Execute:
		format = "Canceled the retry of %s.\n"
	case end.Cancel:
		format = "Would cancel the retry of %s. Nothing was changed; add --execute to apply.\n"
	case end.Execute:
		format = "Retrying %s now.\n"
	}
	_, err = fmt.Fprintf(s.out, format, counted(jobs, "job"))
	return err
}
