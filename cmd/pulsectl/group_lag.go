package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// groupLag is a partition in JSON output of lag. LagSeconds is the age of the oldest uncommitted
// record, or null if that record could not be read.
type groupLag struct {
	Group      string   `json:"group"`
	Topic      string   `json:"topic"`
	Partition  uint32   `json:"partition"`
	Committed  int64    `json:"committed"` // -1 if there is no commit
	End        int64    `json:"end"`
	Lag        int64    `json:"lag"`
	LagSeconds *float64 `json:"lag_seconds"`
	Member     string   `json:"member"`
}

func newGroupLag(s *session) *cobra.Command {
	var watch bool
	var every time.Duration
	cmd := &cobra.Command{
		Use:   "lag [GROUP]",
		Short: "Show consumer lag by partition",
		Long: `Shows the lag of one group, or of all groups. A partition is listed if it is assigned to
the group or has a committed offset. COMMITTED is -1 if there is no committed
offset, or if a Kafka client has committed a negative one.
LAG is the number of messages between the committed offset and the end of the log.
LAG SECONDS is the age of the oldest of those messages, based on its timestamp.

With --watch, the output refreshes until interrupted. If a broker becomes unreachable, the
command prints a warning and keeps trying.

Offline partitions are left out. If the group has used their topic, the command says so
and exits with 1.`,
		Example: "  pulsectl group lag billing\n  pulsectl group lag -o json",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return usagef("%s takes at most one GROUP, but got %d arguments: %q", cmd.CommandPath(),
					len(args), args)
			}
			return nil
		},
		ValidArgsFunction: s.groupNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			if every <= 0 {
				return usagef("--every %v: must be greater than 0", every)
			}
			for shown := false; ; {
				err := s.look(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
					return s.printLag(ctx, a, args)
				})
				switch {
				case watch && cmd.Context().Err() != nil:
					return nil
				case err == nil:
					shown = true
				case watch && errors.Is(err, pulsemq.ErrPartial):
					shown = true
					fmt.Fprintf(s.err, "pulsectl: %s\n", s.formatError(err))
				case shown && (pulsemq.Retriable(err) || errors.Is(err, context.DeadlineExceeded)):
					fmt.Fprintf(s.err, "pulsectl: %s\n", s.formatError(err))
				default:
					return err
				}
				if !watch {
					return nil
				}
				select {
				case <-cmd.Context().Done():
					return nil
				case <-time.After(every):
				}
			}
		},
	}
	cmd.Flags().BoolVar(&watch, "watch", false, "keep refreshing until interrupted")
	cmd.Flags().DurationVar(&every, "every", 2*time.Second,
		"refresh interval for --watch")
	return cmd
}

// look is like admin, for commands that only display data. It shows the data from reachable
// nodes, then fails if any is missing, so that a script does not mistake a partial sum for the
// total.
func (s *session) look(ctx context.Context, do func(context.Context, *pulsemq.Admin) error) error {
	return s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error {
		a = a.Partial()
		return cmp.Or(do(ctx, a), a.Missing())
	})
}

func (s *session) printLag(ctx context.Context, a *pulsemq.Admin, named []string) error {
	groups := named
	if len(named) == 0 {
		for g, err := range a.ListGroups(ctx) {
			if err != nil {
				return err
			}
			groups = append(groups, g.Group)
		}
		slices.Sort(groups)
	}
	var all []groupLag
	var unknown error
	for _, group := range groups {
		lags, err := lagOf(ctx, a, group)
		if errors.Is(err, pulsemq.ErrUnknownGroup) && len(named) == 0 {
			continue // deleted concurrently
		}
		if err != nil && !errors.Is(err, pulsemq.ErrPartial) {
			return err
		}
		all, unknown = append(all, lags...), cmp.Or(unknown, err)
	}
	s.lagSeconds(ctx, all)
	if s.output == outputJSON {
		return cmp.Or(printJSON(s, all...), unknown)
	}
	var rows [][]string
	var behind []string // topics with a partition that shows lag
	for _, l := range all {
		if l.Lag > 0 {
			behind = append(behind, l.Topic)
		}
		age := "-"
		if l.LagSeconds != nil {
			age = strconv.FormatFloat(*l.LagSeconds, 'f', 1, 64)
		}
		rows = append(rows, []string{l.Group, l.Topic, strconv.FormatUint(uint64(l.Partition), 10),
			strconv.FormatInt(l.Committed, 10),
			strconv.FormatInt(l.End, 10), strconv.FormatInt(l.Lag, 10), age, l.Member})
	}
	defer s.noteBlockedTopics(ctx, a, behind)
	return cmp.Or(s.table([]string{"GROUP", "TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "LAG SECONDS",
		"CONSUMER"}, rows), unknown)
}

// lagOf collects a group's offsets and the consumer of each partition. If a partition's lag is unknown, it also
// returns a pulsemq.ErrPartial.
func lagOf(ctx context.Context, a *pulsemq.Admin, group string) ([]groupLag, error) {
	d, err := a.DescribeGroup(ctx, group)
	if err != nil {
		return nil, err
	}
	type position struct {
		topic  pulsemq.TopicID
		number uint32
	}
	readers := map[position]string{}
	others := map[position]int{} // of a queue group
	for _, m := range d.Members {
		for _, p := range m.Partitions {
			at := position{p.TopicID, p.Partition}
			if readers[at] == "" {
				readers[at] = m.ID
			} else {
				others[at]++
			}
		}
	}
	for at, n := range others {
		readers[at] += fmt.Sprintf(" and %d more", n)
	}
	offsets, err := a.GroupOffsets(ctx, group)
	if err != nil {
		return nil, err
	}
	var lags []groupLag
	for _, o := range offsets {
		lags = append(lags, groupLag{Group: group, Topic: o.Topic, Partition: o.Partition,
			Committed: o.Committed, End: o.HighWatermark, Lag: o.Lag(),
			Member: readers[position{o.TopicID, o.Partition}]})
	}
	slices.SortFunc(lags, func(a, b groupLag) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	_, unknown := operate.TotalLag(offsets)
	return lags, unknown
}

// lagReadersMax limits the number of partitions whose oldest record is read concurrently.
const lagReadersMax = 16

// lagSeconds reads the oldest uncommitted record of each partition that has one.
func (s *session) lagSeconds(ctx context.Context, all []groupLag) {
	client, err := s.connect(ctx)
	if err != nil {
		return
	}
	defer client.Close()
	now := time.Now()
	room := make(chan struct{}, lagReadersMax)
	var readers sync.WaitGroup
	for i := range all {
		l := &all[i]
		if l.Lag == 0 {
			l.LagSeconds = new(float64)
		}
		if l.Lag <= 0 {
			continue
		}
		room <- struct{}{}
		readers.Go(func() {
			defer func() { <-room }()
			if at, err := recordTime(ctx, client, l.Topic, l.Partition, l.Committed); err == nil && at.UnixMilli() >= 0 {
				age := max(0, now.Sub(at).Seconds())
				l.LagSeconds = &age
			}
		})
	}
	readers.Wait()
}

// recordTime returns the timestamp of the first record at or after an offset, or ErrEndOfLog if
// there is none.
func recordTime(ctx context.Context, client *pulsemq.Client, topic string, partition uint32,
	offset int64) (time.Time, error) {
	consumer, err := client.NewConsumer(pulsemq.ConsumerFetchRecords(1),
		pulsemq.ConsumerFetchBytes(1), pulsemq.ConsumerSkipCorrupt(true),
		pulsemq.ConsumerReset(pulsemq.ConsumerResetEarliest), pulsemq.ConsumerStopAtStableOffset())
	if err != nil {
		return time.Time{}, err
	}
	defer consumer.Close()
	if err := consumer.AssignPartition(ctx, topic, partition,
		pulsemq.StartOffset(max(0, offset))); err != nil {
		return time.Time{}, err
	}
	for {
		records, err := consumer.Poll(ctx)
		if about := (*pulsemq.PartitionError)(nil); errors.As(err, &about) && !about.Stopped {
			continue // below the log start, or corrupt: try the next available record
		}
		if err != nil {
			return time.Time{}, err
		}
		return records[0].Timestamp, nil
	}
}
