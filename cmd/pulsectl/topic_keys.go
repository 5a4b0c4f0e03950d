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
		Short: "Show the most frequent keys of the newest messages",
		Long: `Finds the key that makes a partition hot. It reads up to about 20,000 of the newest messages,
32 MiB or 5 seconds, and says how far it looked. It needs the right consume, and moves no group.

All partitions are read from the same moment on, by the messages' own times, so that a busy
one counts for more than a quiet one. Where producers set times that are far off, look at
one partition with -p. SHARE is of all those messages, OF PARTITION of those in the key's
partition. The key - stands for messages without one.`,
		Example: `  pulsectl topic keys orders
  pulsectl topic keys orders -p 2 -n 50 -o json`,
		Args:              oneArgument("NAME"),
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			if count < 1 || count > operate.KeysShownMax {
				return usagef("--count %d: allowed are 1 to %d", count, operate.KeysShownMax)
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
	cmd.Flags().Uint32VarP(&partition, "partition", "p", 0, "look at one partition (default: all)")
	cmd.Flags().IntVarP(&count, "count", "n", 10, "show so many keys")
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
	text := "looked at " + counted(keys.Looked, "message")
	if keys.Of > keys.Looked {
		text += fmt.Sprintf(" of the newest %d", keys.Of)
	}
	if keys.Looked > 0 {
		text += fmt.Sprintf(": the %s up to %s",
			words.Seconds(keys.Newest.Sub(*keys.Oldest).Seconds()),
			keys.Newest.Format(time.RFC3339))
	}
	if keys.Of > keys.Looked {
		text += "; shares are estimates"
	}
	if keys.Unread > 0 {
		text += fmt.Sprintf("\nnot read: %s with the fewest messages",
			counted(keys.Unread, "partition"))
	}
	if keys.Ahead {
		text += "\nsome have times in the future: their partitions may count for too much"
	}
	_, err := fmt.Fprintln(s.out, text)
	return err
}
