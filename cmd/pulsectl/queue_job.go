package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newQueueJob(s *session) *cobra.Command {
	var q pulsemq.JobQuery
	cmd := &cobra.Command{
		Use:   "job (TOPIC/PARTITION@OFFSET | TOPIC --id ID)",
		Short: "Show what happened to a job",
		Long: `Shows a job's state, attempts and last error in each of its topic's queue groups:
  scheduled   not due yet
  ready       waiting for a worker
  in flight   leased to a worker
  retrying    waiting for a retry delay or a snooze to end
  done        acked or expired
  dead        failed permanently
  replayed    dead-lettered, and then sent again as a new job
  discarded   dead-lettered, and then discarded
  deleted     removed by retention or a trim

The state is "outcome unknown" if the job will not run again, but the broker cannot tell
whether it succeeded, for example because dead letters have been deleted.

For a job that has failed permanently, the command also shows the message, if you have the
consume permission.

--id takes a message ID or a Celery task ID. To find a task ID, or a message ID that is older
than the topic's dedup.window.ms, the command reads messages, which needs the consume
permission. Raise --timeout to search further back.`,
		Example: "  pulsectl queue job emails/0@17\n  pulsectl queue job emails --id welcome-ada --group senders",
		Args:    oneArgument("JOB"),
		RunE: func(cmd *cobra.Command, args []string) error {
			job, err := parseJob(args[0])
			switch {
			case q.ID != "" && !strings.Contains(args[0], "/"):
				q.Topic = args[0]
			case q.ID == "" && err == nil:
				q.Topic, q.Partition, q.Offset = job.Topic, job.Partition, job.Offset
			default:
				return usagef("%q: name the job either as TOPIC/PARTITION@OFFSET, such as emails/0@17, or as TOPIC --id ID",
					args[0])
			}
			client, err := s.connect(cmd.Context())
			if err != nil {
				return err
			}
			defer client.Close()
			ctx, cancel := context.WithTimeout(cmd.Context(), s.timeout)
			defer cancel()
			return s.printJob(ctx, client, q)
		},
	}
	cmd.Flags().StringVar(&q.ID, "id", "", "the job's message ID or task ID")
	cmd.Flags().StringVarP(&q.Group, "group", "g", "", "show only this queue group (default: all)")
	return cmd
}

func (s *session) printJob(ctx context.Context, client *pulsemq.Client, q pulsemq.JobQuery) error {
	a, groups := client.Admin(), []string{q.Group}
	if _, err := a.DescribeTopic(ctx, q.Topic); err != nil {
		return err
	} else if q.Group != "" {
		if err := wantQueueGroup(ctx, a, q.Group); err != nil {
			return err
		}
	} else if groups, err = operate.QueueGroupsOf(ctx, a, q.Topic); err != nil {
		return err
	} else if len(groups) == 0 {
		return pulsemq.ErrUnknownGroup.Errorf("no queue group consumes topic %s yet (see pulsectl queue create)",
			q.Topic)
	}
	var jobs []operate.JobStatus
	var notFound error
	stepTime := s.timeout / time.Duration(5*len(groups)) // a search has four steps
	for _, q.Group = range groups {
		switch job, err := operate.SearchJob(ctx, client, q, stepTime); {
		case errors.Is(err, operate.ErrNoJob): // another group may have its dead letter
			notFound = err
		case err != nil:
			return err
		default:
			jobs = append(jobs, job)
		}
	}
	if len(jobs) == 0 {
		return notFound
	}
	for i := range jobs {
		jobs[i].AddMessage(ctx, client)
	}
	if s.output == outputJSON {
		return printJSON(s, jobs...)
	}
	texts := make([]string, len(jobs))
	for i := range jobs {
		texts[i] = jobText(&jobs[i])
	}
	_, err := fmt.Fprint(s.out, strings.Join(texts, "\n"))
	return err
}

func jobText(job *operate.JobStatus) string {
	var b strings.Builder
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(&b, "%s: %s\n", name, printable(value))
		}
	}
	if job.Job != nil {
		line("job", job.Job.String())
	}
	line("group", job.Group)
	line("state", strings.ReplaceAll(job.State, "_", " "))
	line("task", job.Task)
	line("not searched", job.Incomplete)
	if job.Attempts > 0 {
		line("attempts", strconv.Itoa(job.Attempts))
	}
	line("worker", job.Worker)
	if job.Until != nil && job.Worker != "" {
		line("lease ends", job.Until.Format(time.RFC3339))
	} else if job.Until != nil {
		line("due", job.Until.Format(time.RFC3339))
	}
	if job.DeadLetter != nil {
		line("dead letter", job.DeadLetter.String())
	}
	line("last error", job.Error)
	for frame := range strings.Lines(job.Stack) {
		fmt.Fprintf(&b, "  %s\n", printable(strings.TrimRight(strings.ReplaceAll(frame, "\t", "  "), "\r\n")))
	}
	line("cannot read the message", job.MessageError)
	if m := job.Message; m != nil {
		line("key", valueText(operate.Value{Text: m.Key, Base64: m.KeyBase64}))
		for _, h := range m.Headers {
			line("header", h.Key+"="+valueText(h.Value))
		}
		line("value", valueText(m.Value))
		if m.Cut {
			line("truncated", "the whole value has "+counted(m.ValueBytes, "byte"))
		}
	}
	return b.String()
}

func valueText(v operate.Value) string {
	if len(v.Base64) > 0 {
		return base64.StdEncoding.EncodeToString(v.Base64) + " (Base64)"
	}
	return string(v.Bytes())
}
