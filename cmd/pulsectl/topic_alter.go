package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newTopicAlter(s *session) *cobra.Command {
	var change pulsemq.TopicChange
	var config []string
	var replicas uint16
	var wait bool
	cmd := &cobra.Command{
		Use:   "alter NAME",
		Short: "Change a topic's settings or replicas, or add partitions",
		Long: `Changes the given settings and leaves the others as they are. --unset resets a setting to
the broker's default.

You can add partitions but not remove them. Existing messages stay in their partitions.
You can change the number of replicas while the topic is in use.

Settings also apply to stored messages. A change that would lose or reorder any of them,
such as a shorter retention, is refused unless you add --allow-data-loss. The error and
--dry-run say how many messages are affected.

` + topicSettingsHelp(),
		Example: `  pulsectl topic alter orders --config retention.ms=7d --config retention.bytes=10GB
  pulsectl topic alter orders --config retention.ms=1h --allow-data-loss
  pulsectl topic alter orders --unset retention.bytes
  pulsectl topic alter orders --partitions 16
  pulsectl topic alter orders --replicas 3 --wait`,
		Args:              oneArgument("NAME"),
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if change.Set, err = settings(config); err != nil {
				return err
			}
			if cmd.Flags().Changed("partitions") && change.Partitions == 0 {
				return usagef("--partitions 0: must be at least 1")
			}
			if cmd.Flags().Changed("replicas") && replicas == 0 {
				return usagef("--replicas 0: must be at least 1")
			}
			if len(change.Set)+len(change.Unset) == 0 && change.Partitions == 0 && replicas == 0 {
				return usagef("nothing to change: specify --config, --unset, --partitions or --replicas")
			}
			change.AllowDataLoss = change.AllowDataLoss || change.ValidateOnly // a dry run prints the loss
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				result := alteredTopic{Topic: args[0], Replicas: replicas}
				command := replicasCommand(args[0], replicas)
				command.dryRun, command.noWait = change.ValidateOnly, !wait
				if replicas > 0 { // checked first, so that a rejection of either part changes nothing
					_, err = a.PlanCluster(ctx, command.change)
				}
				if err == nil {
					result.Partitions, err = a.AlterTopic(ctx, args[0], change)
				}
				if err == nil && replicas > 0 {
					s.warnOfTwoReplicas(replicas)
					result.clusterCommandResult, err = s.give(cmd.Context(), a, command)
				}
				if err == nil && change.ValidateOnly {
					result.DataLoss, err = a.TopicChangeLoss(ctx, args[0], change)
				}
				if err != nil {
					return withLossHint(err)
				}
				return s.printAltered(&result, change.ValidateOnly)
			})
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&config, "config", nil, "setting to change, as KEY=VALUE (repeatable)")
	flags.StringArrayVar(&change.Unset, "unset", nil,
		"setting to reset to the broker's default (repeatable)")
	flags.Uint32Var(&change.Partitions, "partitions", 0, "new number of partitions (can only increase)")
	flags.Uint16Var(&replicas, "replicas", 0,
		"new replication factor")
	flags.BoolVar(&wait, "wait", false, "wait until the replicas are in place, and show progress")
	flags.BoolVar(&change.AllowDataLoss, allowLossFlag, false, allowLossUsage)
	flags.BoolVar(&change.ValidateOnly, "dry-run", false, "validate the change without applying it")
	_ = cmd.RegisterFlagCompletionFunc("config", completeSetting)
	_ = cmd.RegisterFlagCompletionFunc("unset", completeSettingKey)
	return cmd
}

// alteredTopic is a change in JSON output.
type alteredTopic struct {
	Topic      string `json:"topic"`
	Partitions uint32 `json:"partitions"`
	Replicas   uint16 `json:"replicas,omitempty"`
	*clusterCommandResult
	DataLoss string `json:"data_loss,omitempty"`
}

func (s *session) printAltered(t *alteredTopic, dryRun bool) error {
	if s.output == outputJSON {
		return printJSON(s, t)
	}
	verb, shape := "altered", counted(t.Partitions, "partition")
	if dryRun {
		verb = "could be altered"
	}
	if t.clusterCommandResult != nil {
		shape += ", " + counted(t.Replicas, "replica") + "\n" + t.Result
	}
	_, err := fmt.Fprintf(s.out, "topic %s %s: %s\n%s", t.Topic, verb, shape, lossPreview(t.DataLoss))
	return err
}
