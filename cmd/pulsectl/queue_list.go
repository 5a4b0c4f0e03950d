package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// listedQueue is a queue group in JSON output of queue list.
type listedQueue struct {
	Group   string   `json:"group"`
	Topics  []string `json:"topics"`
	Workers int      `json:"workers"`
	operate.Depth
	Hold string `json:"hold,omitempty"`

	Incomplete string `json:"incomplete,omitempty"` // why the counts lack a partition
}

func (q *listedQueue) addPartition(p *pulsemq.QueuePartition) {
	if p.Topic == "" {
		return // the topic is being deleted
	}
	if !slices.Contains(q.Topics, p.Topic) {
		q.Topics = append(q.Topics, p.Topic)
	}
	if p.Err != nil {
		q.Incomplete = fmt.Sprintf("topic %s partition %d: %v", p.Topic, p.Partition, p.Err)
		return
	}
	q.Add(p)
	if p.Hold != pulsemq.QueueHoldNone {
		q.Hold = p.Hold.String()
	}
}

func newQueueList(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List queue groups and their depth",
		Long: `Lists every queue group with the number of its jobs in each state:
  READY       waiting for a worker (an estimate if the topic has priorities)
  IN FLIGHT   leased to a worker
  RETRYING    waiting for a retry
  DEAD        failed permanently and not moved to a dead-letter topic

HELD BY says why deliveries are stopped or throttled.`,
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
	for _, q := range queues {
		if q.Incomplete != "" {
			fmt.Fprintf(s.err, "pulsectl: the counts of group %q are incomplete: %s\n", q.Group,
				printable(q.Incomplete))
		}
	}
	if s.output == outputJSON {
		return printJSON(s, queues...)
	}
	t := topTable{header: []string{"GROUP", "TOPICS", "WORKERS", "READY", "IN FLIGHT", "RETRYING",
		"DEAD", "HELD BY"}}
	for _, q := range queues {
		t.add(printable(q.Group), cmp.Or(strings.Join(q.Topics, ","), "-"), q.Workers, q.Ready,
			q.InFlight, q.Retrying, q.Dead, cmp.Or(q.Hold, "-"))
	}
	return s.table(t.header, t.rows)
}

func listQueues(ctx context.Context, a *pulsemq.Admin) (queues []listedQueue, _ error) {
	for g, err := range a.ListGroups(ctx) {
		if err != nil {
			return nil, err
		}
		if g.Kind != pulsemq.GroupQueue {
			continue
		}
		partitions, err := a.DescribeQueue(ctx, g.Group)
		if errors.Is(err, pulsemq.ErrUnknownGroup) {
			continue // it was deleted after it was listed
		}
		if err != nil {
			return nil, fmt.Errorf("group %q: %w", g.Group, err)
		}
		q := listedQueue{Group: g.Group, Topics: []string{}, Workers: g.Members}
		for _, p := range partitions {
			q.addPartition(&p)
		}
		slices.Sort(q.Topics)
		queues = append(queues, q)
	}
	slices.SortFunc(queues, func(a, b listedQueue) int { return strings.Compare(a.Group, b.Group) })
	return queues, nil
}
