package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// listedQueue is a queue group in JSON output of queue list. The rates are absent for a user without
// the operate permission.
type listedQueue struct {
	operate.QueueSummary
	Acks     *float64 `json:"acks,omitempty"`
	Failures *float64 `json:"failures,omitempty"`
}

func newQueueList(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List queue groups and their depth",
		Long: `Lists every queue group with the number of its jobs in each state:
  READY           waiting for a worker (an estimate if the topic has priorities)
  IN FLIGHT       leased to a worker
  RETRYING        waiting for a retry, or snoozed (DELAYED in "queue describe")
  SCHEDULED       delayed messages that are not in the topic yet
  DEAD-LETTERED   in the dead-letter topic, and neither replayed nor discarded
  DEAD            failed permanently and not moved to a dead-letter topic

ACKS/S and FAILS/S cover the last 10 seconds, and need the operate permission.
HELD BY says why deliveries are stopped or throttled. Messages that an open transaction
blocks are not ready yet, and are reported below the table.`,
		Example: "  pulsectl queue list",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.look(cmd.Context(), s.printQueues)
		},
	}
}

func (s *session) printQueues(ctx context.Context, a *pulsemq.Admin) error {
	queues, err := listQueues(ctx, a)
	if err != nil {
		return err
	}
	var missing []string
	for _, q := range queues {
		if q.Incomplete != "" {
			missing = append(missing, fmt.Sprintf("group %q: %s", q.Group, q.Incomplete))
		}
	}
	partial := cmp.Or(a.Missing(), incomplete(missing))
	if s.output == outputJSON {
		return cmp.Or(printJSON(s, queues...), partial)
	}
	var blocked []string
	defer func() { s.noteBlockedTopics(ctx, a, blocked) }()
	t := topTable{header: []string{"GROUP", "TOPICS", "WORKERS", "READY", "IN FLIGHT", "RETRYING",
		"SCHEDULED", "DEAD-LETTERED", "DEAD", "ACKS/S", "FAILS/S", "HELD BY"}}
	for _, q := range queues {
		if q.Blocked > 0 && q.Ready == 0 {
			blocked = append(blocked, q.Topics...)
		}
		deadLettered, acks, failures := "-", "-", "-"
		if q.DeadLettered != nil {
			deadLettered = fmt.Sprint(*q.DeadLettered)
		}
		if q.Acks != nil {
			acks, failures = words.Count(*q.Acks), words.Count(*q.Failures)
		}
		t.add(printable(q.Group), cmp.Or(strings.Join(q.Topics, ","), "-"), q.Workers, q.Ready,
			q.InFlight, q.Retrying, q.Scheduled, deadLettered, q.Dead, acks, failures,
			cmp.Or(q.Hold, "-"))
	}
	return cmp.Or(s.table(t.header, t.rows), partial)
}

func listQueues(ctx context.Context, a *pulsemq.Admin) (queues []listedQueue, _ error) {
	groups, err := operate.QueueGroups(ctx, a)
	if err != nil {
		return nil, err
	}
	summaries, err := operate.SummarizeQueues(ctx, a, groups)
	if err != nil {
		return nil, err
	}
	overview, _ := operate.GetOverview(ctx, a) // the list is useful without rates
	for _, summary := range summaries {
		q := listedQueue{QueueSummary: summary}
		for _, g := range overview.Groups {
			if g.Name == q.Group && g.Jobs != nil {
				q.Acks, q.Failures = &g.Jobs.Acks, &g.Jobs.Failures
			}
		}
		queues = append(queues, q)
	}
	return queues, nil
}
