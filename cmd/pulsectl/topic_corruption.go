package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// corruption is a corrupt range in JSON output.
type corruption struct {
	Topic      string `json:"topic"`
	Partition  uint32 `json:"partition"`
	BaseOffset int64  `json:"base_offset"`
	NextOffset int64  `json:"next_offset"` // [base, next)
	Found      string `json:"found"`
	File       string `json:"file,omitempty"`
	Problem    string `json:"problem"`
	// Follower is the node with the corrupt replica, unless that is the leader.
	Follower uint32 `json:"follower,omitempty"`
	// Unlisted is set on a partition's last range if there are more ranges than the broker lists.
	Unlisted uint32 `json:"unlisted,omitempty"`
}

func newTopicCorruption(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "damage [NAME...]",
		Short: "List corrupt offset ranges",
		Long: `Lists the known corrupt ranges of the given topics (all topics by default). The broker
finds corruption at startup, when a consumer reads, and during background scrubs. Reading
a corrupt range returns CORRUPT_RECORD, but the rest of the partition stays readable. To
check now, run pulsectl scrub start. In a cluster, only the leaders' replicas are listed.
The exit code is 1 if a partition could not be checked.`,
		Example: `  pulsectl topic damage
  pulsectl topic damage orders -o json`,
		ValidArgsFunction: s.moreTopicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			var found []corruption
			unchecked := 0
			if err := s.eachTopic(cmd.Context(), args, func(d *pulsemq.TopicDescription) error {
				found = append(found, corruptionsOf(d)...)
				for _, p := range d.Partitions {
					if p.Err != nil {
						unchecked++
						s.warnUnchecked(d.Name, &p)
					}
				}
				return nil
			}); err != nil {
				return err
			}
			if unchecked == 0 {
				return s.printCorruptions(found)
			}
			partial := incomplete([]string{counted(unchecked, "partition") + " could not be checked"})
			if len(found) == 0 {
				return partial
			}
			return cmp.Or(s.printCorruptions(found), partial)
		},
	}
}

func (s *session) warnUnchecked(topic string, p *pulsemq.PartitionDescription) {
	fmt.Fprintf(s.err, "pulsectl: could not check topic %s partition %d: %s\n", topic, p.Number, s.formatError(p.Err))
}

// warnLeftBehind reports the offsets that partitions lack after their replicas have moved.
func (s *session) warnLeftBehind(ctx context.Context, a *pulsemq.Admin, moves []operate.PlannedMove) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	byTopic := map[string][]corruption{}
	for _, m := range moves {
		if m.NextLeader != 0 {
			continue
		}
		if _, known := byTopic[m.Topic]; !known {
			d, _ := a.DescribeTopic(ctx, m.Topic) // the move has succeeded, and an alert reports the loss too
			byTopic[m.Topic] = corruptionsOf(&d)
		}
		fmt.Fprint(s.err, leftBehindWarning(m, byTopic[m.Topic]))
	}
}

// leftBehindWarning returns a line about a moved partition's corrupt ranges, or "" if it has none.
func leftBehindWarning(m operate.PlannedMove, inTopic []corruption) string {
	var ranges []string
	for _, c := range inTopic {
		if c.Partition == m.Partition && c.BaseOffset < c.NextOffset {
			ranges = append(ranges, fmt.Sprintf("[%d, %d)", c.BaseOffset, c.NextOffset))
		}
	}
	if len(ranges) == 0 {
		return ""
	}
	return fmt.Sprintf("pulsectl: warning: the move of topic %s partition %d left behind corrupt or unreadable messages at offsets %s. "+
		"Look for unreadable ones in quarantine/ on the old nodes (%s), and see pulsectl topic damage.\n",
		m.Topic, m.Partition, strings.Join(ranges, ", "), nodeList(m.Replicas...))
}

func corruptionsOf(d *pulsemq.TopicDescription) (found []corruption) {
	for _, p := range d.Partitions {
		if p.Storage == nil {
			continue
		}
		for i, one := range p.Storage.Damages {
			found = append(found, corruption{Topic: d.Name, Partition: p.Number, BaseOffset: one.Base,
				NextOffset: one.Next,
				Found:      one.Found.UTC().Format(time.RFC3339), File: one.File,
				Problem: one.Text})
			if left := p.Storage.DamagesTotal -
				uint32(len(p.Storage.Damages)); i == len(p.Storage.Damages)-1 && left > 0 {
				found[len(found)-1].Unlisted = left
			}
		}
	}
	return found
}

func (s *session) printCorruptions(found []corruption) error {
	if s.output == outputJSON {
		return printJSON(s, found...)
	}
	if len(found) == 0 {
		_, err := fmt.Fprintln(s.out, "no known corruption")
		return err
	}
	rows := make([][]string, 0, len(found))
	for _, d := range found {
		rows = append(rows, []string{d.Topic, strconv.FormatUint(uint64(d.Partition), 10),
			fmt.Sprintf("[%d, %d)", d.BaseOffset, d.NextOffset), d.Found, cmp.Or(d.File, "-"),
			d.Problem})
		if d.Unlisted > 0 {
			rows = append(rows, []string{d.Topic, strconv.FormatUint(uint64(d.Partition), 10),
				fmt.Sprintf("and %d more", d.Unlisted), "", "", ""})
		}
	}
	return s.table([]string{"TOPIC", "PARTITION", "OFFSETS", "FOUND", "FILE", "PROBLEM"}, rows)
}

// eachTopicName calls do with the given names, or with all topic names. A topic deleted in the
// meantime is skipped unless it was named explicitly. The timeout applies to each request.
func (s *session) eachTopicName(ctx context.Context, names []string,
	do func(context.Context, *pulsemq.Admin, string) error) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	a := client.Admin()
	all := len(names) == 0
	if all {
		listing, cancel := context.WithTimeout(ctx, s.timeout)
		defer cancel()
		for topic, err := range a.Topics(listing) {
			if err != nil {
				return err
			}
			names = append(names, topic.Name)
		}
	}
	for _, name := range names {
		if err := s.askTopic(ctx, a, name, do); err != nil &&
			(!all || !errors.Is(err, pulsemq.ErrUnknownTopic)) {
			return err
		}
	}
	return nil
}

func (s *session) askTopic(ctx context.Context, a *pulsemq.Admin, name string,
	do func(context.Context, *pulsemq.Admin, string) error) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	return do(ctx, a, name)
}

// eachTopic calls do with the descriptions of the topics.
func (s *session) eachTopic(ctx context.Context, names []string,
	do func(*pulsemq.TopicDescription) error) error {
	return s.eachTopicName(ctx, names,
		func(ctx context.Context, a *pulsemq.Admin, name string) error {
			d, err := a.DescribeTopic(ctx, name)
			if err != nil {
				return err
			}
			return do(&d)
		})
}
