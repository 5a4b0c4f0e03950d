package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// groupSeekFlags are the flags of group seek.
type groupSeekFlags struct {
	group, topic, to string
	partition        uint32
	shift            int64
	change
	force  bool
	create bool

	toGiven, shiftGiven, partitionGiven bool
}

// soughtPartition is a partition in JSON output of seek.
type soughtPartition struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition uint32 `json:"partition"`
	Committed int64  `json:"committed"` // before the seek; -1 if none
	Offset    int64  `json:"offset"`
	Executed  bool   `json:"executed"`
	operate.ResetEffect
}

func newGroupSeek(s *session) *cobra.Command {
	var f groupSeekFlags
	cmd := &cobra.Command{
		Use:   "seek GROUP --topic TOPIC (--to POSITION | --shift N)",
		Short: "Reset a group's offsets",
		Long: `Shows the offsets that would be committed. Add --execute to commit them.

--to is start, end, an offset, or @TIME (the first message at or after that time). --shift
moves each committed offset by N, which can be negative. An offset outside a partition's
range is clamped to that range.
` + momentHelp + `

The group must exist and have no active consumers. --create creates a missing consumer
group, and --force removes active consumers. Consumers that rejoin continue from the new
offsets. A queue group must already consume the topic (see queue create).`,
		Example: `  pulsectl group seek billing --topic orders --to start
  pulsectl group seek billing --topic orders --to @-1h --execute
  pulsectl group seek billing --topic orders --shift -100 --execute`,
		Args:              oneArgument("GROUP"),
		ValidArgsFunction: s.groupNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.group = args[0]
			f.toGiven, f.shiftGiven, f.partitionGiven = cmd.Flags().Changed("to"),
				cmd.Flags().Changed("shift"), cmd.Flags().Changed("partition")
			switch {
			case f.topic == "":
				return usagef("--topic is required")
			case f.toGiven == f.shiftGiven:
				return usagef("specify exactly one of --to and --shift")
			}
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				return s.seekGroup(ctx, a, &f)
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.topic, "topic", "", "topic whose offsets to reset (required)")
	flags.Uint32VarP(&f.partition, "partition", "p", 0, "reset only this partition (default: all)")
	flags.StringVar(&f.to, "to", "", "new position: start, end, OFFSET or @TIME")
	flags.Int64Var(&f.shift, "shift", 0, "move the committed offsets by this amount (negative to rewind)")
	flags.BoolVar(&f.create, "create", false, "create the group if it does not exist")
	flags.BoolVar(&f.force, "force", false, "remove the group's active consumers first")
	f.change.flags(cmd)
	s.completeFlag(cmd, "topic", allTopics)
	return cmd
}

func (s *session) seekGroup(ctx context.Context, a *pulsemq.Admin, f *groupSeekFlags) error {
	seek := operate.Seek{Group: f.group, Topic: f.topic, Partition: operate.AllPartitions,
		Shift: f.shift, Force: f.force, Execute: f.execute}
	if f.toGiven {
		to, err := operate.ParsePosition("--to", f.to, time.Now())
		if err != nil {
			return err
		}
		seek.To = &to
	}
	if f.partitionGiven {
		seek.Partition = int64(f.partition)
	}
	group, err := a.DescribeGroup(ctx, f.group)
	if err != nil && !(f.create && errors.Is(err, pulsemq.ErrUnknownGroup)) {
		if errors.Is(err, pulsemq.ErrUnknownGroup) {
			err = fmt.Errorf("%w; add --create to create it", err)
		}
		return err
	}
	seek.Queue = group.Kind == pulsemq.GroupQueue
	moves, err := seek.Run(ctx, a)
	if err != nil {
		return err
	}
	var effects map[uint32]operate.ResetEffect
	if seek.Queue && !f.execute {
		if effects, err = operate.SeekEffects(ctx, a, f.group, f.topic, moves); err != nil {
			return err
		}
	}
	return s.printSought(f, moves, effects)
}

// printSought prints the offset changes. effects is nil except in a dry run for a queue group.
func (s *session) printSought(f *groupSeekFlags, moves []operate.Move,
	effects map[uint32]operate.ResetEffect) error {
	var all []soughtPartition
	var rows [][]string
	for _, m := range moves {
		all = append(all, soughtPartition{f.group, f.topic, m.Partition, m.From, m.To, f.execute,
			effects[m.Partition]})
		rows = append(rows, []string{fmt.Sprint(m.Partition), fmt.Sprint(m.From), fmt.Sprint(m.To)})
	}
	if s.output == outputJSON {
		return printJSON(s, all...)
	}
	if err := s.table([]string{"PARTITION", "COMMITTED", "NEW"}, rows); err != nil {
		return err
	}
	if effects != nil {
		fmt.Fprint(s.out, resetText(operate.TotalEffect(effects)))
	}
	if !f.execute {
		fmt.Fprintln(s.out, "nothing was changed; add --execute to apply")
	}
	return nil
}
