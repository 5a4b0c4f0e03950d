package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/words"
)

func newTopicKeys(s *session) *cobra.Command {
	var partition uint32
	var count int
	cmd := &cobra.Command{
		Use:   "keys NAME",
		Short: "Show the most frequent keys in recent messages",
		Long: `Finds the keys that make a partition hot. It samples up to about 20,000 recent messages,
and stops early after 32 MiB or 5 seconds. It requires the consume permission and does not
affect any group's offsets.

The sample covers the same period in every partition, so busy partitions weigh more than
quiet ones. If producers set inaccurate timestamps, sample a single partition with -p.

SHARE is the key's share of the whole sample, and OF PARTITION is its share within its
partition. Messages without a key are shown as "-".`,
		Example: `  pulsectl topic keys orders
  pulsectl topic keys orders -p 2 -n 50 -o json`,
		Args:              oneArgument("NAME"),
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			if count < 1 || count > operate.KeysShownMax {
				return usagef("--count %d: must be between 1 and %d", count, operate.KeysShownMax)
			}
			sample := operate.NewKeySample(args[0], operate.AllPartitions, count)
			if cmd.Flags().Changed("partition") {
				sample.Partition = int64(partition)
			}
			client, err := s.connect(cmd.Context())
			if err != nil {
				return err
			}
			defer client.Close()
			ctx, cancel := context.WithTimeout(cmd.Context(), s.timeout)
			defer cancel()
			keys, err := sample.Run(ctx, client)
			if err != nil {
				return err
			}
			return s.printKeys(keys)
		},
	}
	cmd.Flags().Uint32VarP(&partition, "partition", "p", 0, "sample only this partition (default: all)")
	cmd.Flags().IntVarP(&count, "count", "n", 10, "maximum number of keys to show")
	return cmd
}

func (s *session) printKeys(keys operate.Keys) error {
	if s.output == outputJSON {
		return printJSON(s, keys)
	}
	percent := func(share float64) string { return fmt.Sprintf("%.1f%%", 100*share) }
	var rows [][]string
	for _, k := range keys.Items {
		rows = append(rows, []string{cell(operate.Value{Text: k.Key, Base64: k.KeyBase64}.Bytes()),
			percent(k.Share), strconv.FormatUint(uint64(k.Partition), 10),
			percent(k.PartitionShare), strconv.FormatInt(k.Messages, 10)})
	}
	header := []string{"KEY", "SHARE", "PARTITION", "OF PARTITION", "MESSAGES"}
	if err := s.table(header, rows); err != nil {
		return err
	}
	text := "sampled " + counted(keys.Looked, "message")
	if keys.Of > keys.Looked {
		text += fmt.Sprintf(" of the newest %d", keys.Of)
	}
	if keys.Looked > 0 {
		text += fmt.Sprintf(", covering the %s up to %s",
			words.Seconds(keys.Newest.Sub(*keys.Oldest).Seconds()),
			keys.Newest.Format(time.RFC3339))
	}
	if keys.Of > keys.Looked {
		text += "; shares are estimates"
	}
	if keys.Unread > 0 {
		text += fmt.Sprintf("\nnot sampled: the %s with the fewest messages",
			counted(keys.Unread, "partition"))
	}
	if keys.Ahead {
		text += "\nsome timestamps are in the future, so their partitions may be overrepresented"
	}
	_, err := fmt.Fprintln(s.out, text)
	return err
}
