package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// failedFlags are the flags of queue failed.
type failedFlags struct {
	job, id             string
	filters             []string
	count               int
	all, retry, discard bool
	change
}

func newQueueFailed(s *session) *cobra.Command {
	var f failedFlags
	cmd := &cobra.Command{
		Use:   "failed GROUP",
		Short: "List, inspect, retry or discard permanently failed jobs",
		Long: `Lists a queue group's permanently failed jobs, whether they are stored in the queue, in its
archive or in a dead-letter topic. With --job or --id, it shows each job's stack trace and
message.

--retry runs the selected jobs again in this group, with all of their attempts. --discard
drops them. Both show what would happen, until you add --execute.

--filter NAME=VALUE selects the jobs that match exactly. NAME is topic, partition, offset,
attempts, reason, text (the worker's error), key, task or header.NAME.`,
		Example: `  pulsectl queue failed mailer
  pulsectl queue failed mailer --id welcome-17
  pulsectl queue failed mailer --job emails/0@17 --retry --execute
  pulsectl queue failed mailer --filter reason=expired --discard --execute
  pulsectl queue failed mailer --all --retry --execute`,
		Args:              oneArgument("GROUP"),
		ValidArgsFunction: s.groupNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			jobs, err := f.selection(cmd.Flags().Changed)
			if err != nil {
				return err
			}
			jobs.Group, jobs.Timeout = args[0], s.timeout
			return s.runFailed(cmd.Context(), jobs, &f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.job, "job", "", "select the job at TOPIC/PARTITION@OFFSET")
	flags.StringVar(&f.id, "id", "", "select the jobs with this message ID or task ID")
	flags.StringArrayVar(&f.filters, "filter", nil, "select the jobs that match NAME=VALUE (repeatable)")
	flags.BoolVar(&f.all, "all", false, "retry or discard all of the group's failed jobs")
	flags.BoolVar(&f.retry, "retry", false, "run the selected jobs again")
	flags.BoolVar(&f.discard, "discard", false, "drop the selected jobs")
	flags.IntVarP(&f.count, "count", "n", 20, "maximum number of jobs to list")
	f.change.flags(cmd)
	return cmd
}

func (f *failedFlags) selection(given func(flag string) bool) (jobs operate.FailedJobs, err error) {
	switch changes := f.retry || f.discard; {
	case f.retry && f.discard:
		return jobs, usagef("--retry and --discard cannot be used together")
	case changes && f.all == (given("job") || given("id") || given("filter")):
		return jobs, usagef("either add --all, or select jobs with --job, --id or --filter")
	case changes && given("count"):
		return jobs, usagef("-n limits only a list; select jobs with --job, --id or --filter")
	case !changes && (f.all || f.execute):
		return jobs, usagef("--all and --execute need --retry or --discard")
	case f.count < 1:
		return jobs, usagef("-n %d: must be at least 1", f.count)
	case given("id") && f.id == "", given("filter") && len(f.filters) == 0:
		return jobs, usagef("--id and --filter must not be empty")
	}
	jobs.ID = f.id
	if jobs.Filters, err = parseFilters(f.filters); err == nil && given("job") {
		jobs.Job, err = parseJob(f.job)
	}
	return jobs, err
}

func (s *session) runFailed(ctx context.Context, jobs operate.FailedJobs, f *failedFlags) (err error) {
	if jobs.Client, err = s.connect(ctx); err != nil {
		return err
	}
	defer jobs.Client.Close()
	step, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	switch err := wantQueueGroup(step, jobs.Client.Admin(), jobs.Group); {
	case err != nil:
		return err
	case f.retry || f.discard:
		return s.changeFailed(ctx, jobs, f)
	}
	return s.listFailed(ctx, jobs, f.count)
}

func (s *session) listFailed(ctx context.Context, jobs operate.FailedJobs, count int) (err error) {
	var page operate.FailedPage
	var list []operate.FailedJob
	var partial error
	for more := true; more; more = page.Next != "" && len(list) < count {
		step, cancel := context.WithTimeout(ctx, 2*s.timeout) // leaves time to skip an unavailable store
		page, err = jobs.List(step, page.Next, count-len(list))
		if cancel(); err != nil {
			return err
		}
		if list = append(list, page.Items...); page.Missing != "" {
			partial = fmt.Errorf("some jobs may be missing: %s", page.Missing)
		}
	}
	if page.Next != "" {
		s.omitted = "there may be more failed jobs; raise -n to see them"
	}
	switch named := jobs.Job != nil || jobs.ID != ""; {
	case named && len(list) == 0:
		return cmp.Or(partial, fmt.Errorf("%w: group %q has no such failed job; pulsectl queue job finds jobs in any state",
			operate.ErrNoJob, jobs.Group))
	case s.output == outputJSON:
		err = printJSON(s, list...)
	case named:
		err = s.printFailedJobs(jobs.Group, list)
	default:
		err = s.printFailedTable(list)
	}
	return cmp.Or(err, partial)
}

func (s *session) printFailedJobs(group string, list []operate.FailedJob) error {
	texts := make([]string, len(list))
	for i, j := range list {
		texts[i] = jobText(&operate.JobStatus{Group: group, Job: &j.Job, Task: j.Task, Attempts: int(j.Attempts),
			State: fmt.Sprintf("%v (%s), in the %s", pulsemq.JobDead, j.Reason, storeText(j.Store)),
			Error: j.Error, Stack: j.Stack, DeadLetter: j.DeadLetter, Message: j.Message})
	}
	_, err := fmt.Fprint(s.out, strings.Join(texts, "\n"))
	return err
}

func (s *session) printFailedTable(list []operate.FailedJob) error {
	var rows [][]string
	short := func(text string) string { return cell([]byte(cmp.Or(text, "-"))) }
	for _, j := range list {
		store, value := j.Store, "-"
		if j.DeadLetter != nil {
			store = j.DeadLetter.Topic
		}
		if j.Message != nil {
			value = cell(j.Message.Bytes())
		}
		rows = append(rows, []string{printable(j.Job.String()), short(cmp.Or(j.ID, j.TaskID)), store,
			fmt.Sprint(j.Attempts), short(j.Reason), short(j.Error), value})
	}
	return s.table([]string{"JOB", "ID", "STORED IN", "ATTEMPTS", "REASON", "ERROR", "VALUE"}, rows)
}

func storeText(store string) string {
	if store == operate.StoreDeadLetterTopic {
		return "dead-letter topic"
	}
	return store
}

func (s *session) changeFailed(ctx context.Context, jobs operate.FailedJobs, f *failedFlags) error {
	change, verb, past := jobs.Retry, "retry", "Retried"
	if f.discard {
		change, verb, past = jobs.Discard, "discard", "Discarded"
	}
	done, err := change(ctx, f.execute)
	switch {
	case err != nil:
		return err
	case s.output == outputJSON:
		return printJSON(s, done)
	case f.execute:
		_, err = fmt.Fprintf(s.out, "%s %s.\n", past, counted(done.Jobs, "job"))
		return err
	}
	for _, store := range done.Stores {
		fmt.Fprintf(s.out, "%s in the %s. %s\n", counted(store.Jobs, "job"), storeText(store.Store), store.Effect)
	}
	if done.Problem != "" {
		fmt.Fprintf(s.out, "Warning: %s\n", printable(done.Problem))
	}
	_, err = fmt.Fprintf(s.out, "Would %s %s. Nothing was changed; add --execute to apply.\n", verb, counted(done.Jobs, "job"))
	return err
}
