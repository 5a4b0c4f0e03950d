package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newRemoteStatus(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "status [TOPIC]",
		Short: "Show what is in the bucket and what a restore would lose",
		Long: `Shows whether each node can use the bucket, and a row for each tiered topic. With TOPIC, it
shows a row for each partition.

  LOCAL START  Messages before this offset are only in the bucket.
  REMOTE END   Messages before this offset are in the bucket's objects. The restore point
               may hold later ones.
  LOCAL        The size on the leader's disk.
  REMOTE       The size of the objects in the bucket.
  UNPROTECTED  The age of the oldest change that a restore would lose.

Exits with 3 if it lists a problem.`,
		Example:           "  pulsectl remote status\n  pulsectl remote status orders -o json",
		Args:              optionalTopic,
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				s.outage.mute()
				status, err := operate.GetRemoteStatus(ctx, a, topicArgument(args))
				switch {
				case err != nil:
				case s.output == outputJSON:
					err = printJSON(s, status)
				default:
					err = s.printRemoteStatus(&status, len(args) > 0)
				}
				if err == nil && len(status.Problems) > 0 {
					return errFindings
				}
				return err
			})
		},
	}
}

// inheritedShownMax limits the inherited prefixes in a table. JSON output has all of them.
const inheritedShownMax = 20

func (s *session) printRemoteStatus(status *operate.RemoteStatus, byPartition bool) error {
	fmt.Fprintf(s.out, "mode: %s\n\n", printable(cmp.Or(status.Mode, "unknown")))
	if len(status.Nodes) > 0 {
		if err := s.remoteNodeTable(status.Nodes); err != nil {
			return err
		}
		fmt.Fprintln(s.out)
	}
	var err error
	switch {
	case len(status.Topics) == 0:
		_, err = fmt.Fprintln(s.out, "no topic is tiered; to tier one, run: pulsectl topic alter TOPIC --config remote.storage.enable=true")
	case byPartition:
		err = s.remotePartitionTable(status.Topics)
	default:
		err = s.remoteTopicTable(status.Topics)
	}
	if len(status.Inherited) > 0 {
		fmt.Fprintln(s.out, "\nInherited prefixes that are still in use (don't delete them):")
		for _, prefix := range status.Inherited[:min(len(status.Inherited), inheritedShownMax)] {
			fmt.Fprintf(s.out, "  %s\n", printable(prefix))
		}
		if more := len(status.Inherited) - inheritedShownMax; more > 0 {
			fmt.Fprintf(s.out, "  and %d more; -o json lists all\n", more)
		}
	}
	if len(status.Holds) > 0 {
		fmt.Fprintln(s.out, "\nObjects are held for these restored clusters, until you run pulsemq remote release ID:")
		for _, h := range status.Holds {
			fmt.Fprintf(s.out, "  %s, since %s\n", printable(h.Holder), h.Since.Format(time.RFC3339))
		}
	}
	if len(status.Problems) > 0 {
		fmt.Fprintln(s.out, "\nProblems:")
		for _, problem := range status.Problems {
			fmt.Fprintf(s.out, "  %s\n", printable(problem))
		}
	}
	return err
}

func (s *session) remoteNodeTable(nodes []report.Remote) error {
	var rows [][]string
	for _, n := range nodes {
		state := "ok"
		switch {
		case n.Error != "":
			state = "unknown"
		case n.Problem != "":
			state = "unavailable"
		case n.Mode != report.RemoteActive:
			state = n.Mode
		case !n.Usable:
			state = "checking"
		}
		rows = append(rows, []string{fmt.Sprint(n.Node), cmp.Or(n.URL, "-"), state})
	}
	return s.table([]string{"NODE", "BUCKET", "STATE"}, rows)
}

func (s *session) remoteTopicTable(topics []operate.RemoteTopic) error {
	var rows [][]string
	for _, t := range topics {
		rows = append(rows, []string{t.Topic, strconv.Itoa(t.PartitionCount), words.Bytes(float64(t.LocalBytes)),
			words.Bytes(float64(t.RemoteBytes)), unprotectedCell(t.State, t.UnprotectedSeconds), t.State})
	}
	return s.table([]string{"TOPIC", "PARTITIONS", "LOCAL", "REMOTE", "UNPROTECTED", "STATE"}, rows)
}

func (s *session) remotePartitionTable(topics []operate.RemoteTopic) error {
	var rows [][]string
	var blocked []string
	for _, t := range topics {
		for _, p := range t.Partitions {
			point := "-"
			if !p.RestorePoint.IsZero() {
				point = p.RestorePoint.Format(time.RFC3339)
			}
			local, remote := "-", "-"
			if p.Error == "" {
				local, remote = words.Bytes(float64(p.LocalBytes)), words.Bytes(float64(p.RemoteBytes))
			}
			rows = append(rows, []string{t.Topic, fmt.Sprint(p.Partition), offsetCell(p.LogStart), offsetCell(p.LocalStart),
				offsetCell(p.RemoteEnd), offsetCell(p.LogEnd), local, remote, point,
				unprotectedCell(p.State, p.UnprotectedSeconds), p.State})
			if p.BlockingTransaction != "" {
				blocked = append(blocked, printable(p.BlockingTransaction))
			}
		}
	}
	err := s.table([]string{"TOPIC", "PARTITION", "LOG START", "LOCAL START", "REMOTE END", "LOG END", "LOCAL",
		"REMOTE", "RESTORE POINT", "UNPROTECTED", "STATE"}, rows)
	if slices.Sort(blocked); len(blocked) > 0 {
		fmt.Fprintf(s.out, "\nOpen transactions delay the next restore point: %s\n", strings.Join(slices.Compact(blocked), ", "))
	}
	return err
}

// offsetCell formats an offset that is negative if it is unknown.
func offsetCell(offset int64) string {
	if offset < 0 {
		return "-"
	}
	return strconv.FormatInt(offset, 10)
}

func unprotectedCell(state string, seconds float64) string {
	if state == operate.RemoteOff || state == operate.RemoteUnavailable {
		return "-"
	}
	return words.Seconds(seconds)
}
