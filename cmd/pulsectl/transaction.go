package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newTransaction(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "transaction",
		Short: "Inspect and abort transactions",
		Long: `An open transaction blocks consumers: they cannot read past its first record in a partition
until it ends. These commands show which client is responsible, and abort its transaction.

The ID is a Kafka client's transactional.id, or ~PRINCIPAL/NAME for a PulseMQ SDK. Quote it
in a shell.`,
		Args: noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newTransactionList(s), newTransactionDescribe(s), newTransactionAbort(s))
	return cmd
}

const blockedHelp = `BLOCKED counts the records that consumers cannot read until the transaction ends, including
those of other producers. It is "unknown" (-1 in JSON) if a partition is unavailable or you
lack permission to see its topic.`

func newTransactionList(s *session) *cobra.Command {
	var all bool
	var count int
	var topic string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List open transactions, oldest first",
		Long: `Lists the transactions that are open, committing or aborting. A transaction is committing or
aborting until all of its partitions have stored the outcome.

With --topic, it shows only the transactions that involve the topic. In each partition,
consumers wait for the transaction with the lowest first offset. Use describe to see
each transaction's offsets.

If a coordinator is down, the command lists only the other coordinators' transactions and exits
with an error. The missing transactions keep blocking consumers until the coordinator is back.

` + blockedHelp,
		Example: "  pulsectl transaction list\n  pulsectl transaction list --topic orders\n  pulsectl transaction list --all -o json",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if count < 1 {
				return usagef("-n %d: must be at least 1", count)
			}
			return s.look(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				listed, err := operate.ListTransactions(ctx, a, all, topic)
				if err != nil {
					return err
				}
				list, err := operate.DescribeTransactions(ctx, a, listed[:min(count, len(listed))])
				if err != nil {
					return err
				}
				if more := len(listed) - count; more > 0 {
					s.omitted = fmt.Sprintf("%d more not shown; raise -n", more)
				}
				if s.output == outputJSON {
					return printJSON(s, list...)
				}
				return s.transactionTable(list...)
			})
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "also show transactional IDs whose last transaction has finished")
	cmd.Flags().StringVar(&topic, "topic", "", "show only the transactions that involve this `topic`")
	cmd.Flags().IntVarP(&count, "count", "n", 100, "maximum number of transactions to show")
	return cmd
}

func newTransactionDescribe(s *session) *cobra.Command {
	return &cobra.Command{
		Use:     "describe ID",
		Short:   "Show a transaction and the partitions that it blocks",
		Long:    "Shows a transactional ID's current or last transaction, and the partitions in which it is\nopen or unfinished.\n\n" + blockedHelp,
		Example: "  pulsectl transaction describe billing-1",
		Args:    oneArgument("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				t, err := operate.DescribeTransaction(ctx, a, args[0])
				if err != nil {
					return err
				}
				if s.output == outputJSON {
					return printJSON(s, t)
				}
				return s.printTransaction(&t)
			})
		},
	}
}

func newTransactionAbort(s *session) *cobra.Command {
	var c change
	cmd := &cobra.Command{
		Use:   "abort ID",
		Short: "Abort an open transaction",
		Long: `Shows the ID's open transaction. Add --execute to abort it, as its timeout would. Its messages
are never delivered, its offsets are not committed, and its jobs are retried. The client gets
an error.

A transaction that is already committing cannot be aborted, and a commit cannot be forced.`,
		Example: "  pulsectl transaction abort billing-1\n  pulsectl transaction abort billing-1 --execute",
		Args:    oneArgument("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.abortTransaction(cmd.Context(), args[0], c.execute)
		},
	}
	c.flags(cmd)
	return cmd
}

func (s *session) abortTransaction(ctx context.Context, id string, execute bool) error {
	return s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error {
		t, err := operate.DescribeTransaction(ctx, a, id)
		if err != nil {
			return err
		}
		if err := operate.AbortTransaction(ctx, a, &t, execute); err != nil {
			return err
		}
		switch {
		case s.output == outputJSON:
			return printJSON(s, struct {
				operate.Transaction
				Executed bool `json:"executed"`
			}{t, execute})
		case execute:
			_, err = fmt.Fprintf(s.out, "aborted the transaction of %s\n", printable(t.ID))
			return err
		}
		if err := s.printTransaction(&t); err != nil {
			return err
		}
		_, err = fmt.Fprintln(s.out, "\nnothing was changed; add --execute to abort the transaction")
		return err
	})
}

func (s *session) transactionTable(list ...operate.Transaction) error {
	var rows [][]string
	for _, t := range list {
		age := "-"
		if t.AgeSeconds > 0 {
			age = words.Seconds(t.AgeSeconds)
		}
		rows = append(rows, []string{t.ID, t.State, t.Client, age, words.Seconds(t.TimeoutSeconds),
			strconv.Itoa(t.PartitionCount), blockedCell(t.BlockedRecords)})
	}
	return s.table([]string{"ID", "STATE", "CLIENT", "AGE", "TIMEOUT", "PARTITIONS", "BLOCKED"}, rows)
}

func (s *session) printTransaction(t *operate.Transaction) error {
	if err := s.transactionTable(*t); err != nil || len(t.Partitions) == 0 {
		return err
	}
	var rows [][]string
	for _, p := range t.Partitions {
		first := "-"
		var contents []string
		if p.FirstOffset >= 0 {
			first, contents = strconv.FormatInt(p.FirstOffset, 10), append(contents, "messages")
		}
		if p.Offsets {
			contents = append(contents, "offsets")
		}
		if p.Jobs {
			contents = append(contents, "acks")
		}
		if contents == nil { // a Kafka client added the partition, but has not written to it
			contents = []string{"-"}
		}
		rows = append(rows, []string{p.Topic, fmt.Sprint(p.Partition), first, blockedCell(p.BlockedRecords),
			strings.Join(contents, ", ")})
	}
	fmt.Fprintln(s.out)
	return s.table([]string{"TOPIC", "PARTITION", "FIRST OFFSET", "BLOCKED", "CONTAINS"}, rows)
}

func blockedCell(records int64) string {
	if records < 0 {
		return "unknown"
	}
	return strconv.FormatInt(records, 10)
}

// noteBlocked reports the partitions in which consumers are waiting for a transaction. The partitions'
// leaders know this even while the transaction's coordinator is down.
func (s *session) noteBlocked(d *pulsemq.TopicDescription) {
	found := false
	for _, p := range d.Partitions {
		if blocked := p.ActualHighWatermark - p.HighWatermark; blocked > 0 {
			fmt.Fprintf(s.err, "pulsectl: %s partition %d: an open transaction at offset %d blocks %s\n",
				printable(d.Name), p.Number, p.HighWatermark, words.Counted(blocked, "record"))
			found = true
		}
	}
	if found {
		fmt.Fprintf(s.err, "pulsectl: find it with: pulsectl transaction list --topic %s\n", printable(d.Name))
	}
}

// noteBlockedTopics calls noteBlocked for each topic, to explain why a consumer or a group has
// stopped. The note is only a hint, so it neither fails the command nor waits long for a leader.
func (s *session) noteBlockedTopics(ctx context.Context, a *pulsemq.Admin, topics []string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	a = a.Partial() // has its own list of missing nodes
	slices.Sort(topics)
	for _, topic := range slices.Compact(topics) {
		if d, err := a.DescribeTopic(ctx, topic); err == nil {
			s.noteBlocked(&d)
		}
	}
}
