package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

func newQueueAlter(s *session) *cobra.Command {
	var change pulsemq.QueueChange
	var config []string
	cmd := &cobra.Command{
		Use:   "alter GROUP",
		Short: "Change a queue group's filter, ordering, limits or retry policy",
		Long: `Changes the given settings and leaves the others as they are. You can do this while the
group is running, or before its first worker joins. Settings are stored under the group's
name and are kept when the group is deleted.

A change that would skip, fail or reorder jobs, such as another filter for a group that has
started, is refused unless you add --allow-data-loss.

The retry policy and the dead-letter topic follow the topic's settings, which is shown as
` + core.FollowTopic + `. Use --unset to return to that. With --config dead.letter.topic= the group has no
dead-letter topic, even if its topic has one. Naming a dead-letter topic needs the produce
permission on it, and consume on all topics.

` + queueSettingsHelp(),
		Example: `  pulsectl queue alter senders --config order=key
  pulsectl queue alter senders --config max.in.flight=20 --config max.rate=100
  pulsectl queue alter senders --config queue.max.deliveries=3 --config dead.letter.topic=senders.dead
  pulsectl queue alter senders --unset max.rate`,
		Args:              oneArgument("GROUP"),
		ValidArgsFunction: s.groupNames,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if change.Set, err = settings(config); err != nil {
				return err
			}
			if len(change.Set)+len(change.Unset) == 0 {
				return usagef("nothing to change: specify --config or --unset")
			}
			result := "altered"
			if change.ValidateOnly {
				result, change.AllowDataLoss = "could be altered", true // a dry run prints the loss
			}
			return s.changeQueue(cmd.Context(), args[0], result, func(ctx context.Context, a *pulsemq.Admin) (string, error) {
				if err := operate.AlterQueue(ctx, a, args[0], change); err != nil || !change.ValidateOnly {
					return "", withLossHint(err)
				}
				return a.QueueChangeLoss(ctx, args[0], change)
			})
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&config, "config", nil, "setting to change, as KEY=VALUE (repeatable)")
	flags.StringArrayVar(&change.Unset, "unset", nil,
		"setting to reset to its default (repeatable)")
	flags.BoolVar(&change.AllowDataLoss, allowLossFlag, false, allowLossUsage)
	flags.BoolVar(&change.ValidateOnly, "dry-run", false, "validate the change without applying it")
	_ = cmd.RegisterFlagCompletionFunc("config", completeQueueSetting)
	_ = cmd.RegisterFlagCompletionFunc("unset", completeQueueSetting)
	return cmd
}

var completeQueueSetting = cobra.FixedCompletions(core.QueueGroupKeyNames(),
	cobra.ShellCompDirectiveNoFileComp|cobra.ShellCompDirectiveNoSpace)

func queueSettingsHelp() string {
	var b strings.Builder
	b.WriteString("Settings and their defaults:")
	for _, key := range core.QueueGroupKeys() {
		fmt.Fprintf(&b, "\n  %s=%s\n    %s", key.Name, key.Value(core.QueueGroupDefaults()),
			strings.ReplaceAll(key.Doc, "`", ""))
	}
	return b.String()
}

func newQueuePause(s *session) *cobra.Command {
	return &cobra.Command{
		Use:               "pause GROUP",
		Short:             "Pause deliveries to a queue group (in-flight messages can finish)",
		Example:           "  pulsectl queue pause senders",
		Args:              oneArgument("GROUP"),
		ValidArgsFunction: s.groupNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.changeQueue(cmd.Context(), args[0], "paused", func(ctx context.Context, a *pulsemq.Admin) (string, error) {
				if err := wantKnownQueue(ctx, a, args[0]); errors.Is(err, pulsemq.ErrUnknownGroup) {
					return "", fmt.Errorf("%w; nothing was paused (to pause a group before it exists, run pulsectl queue alter GROUP --config paused=true)", err)
				} else if err != nil {
					return "", err
				}
				return "", a.PauseQueue(ctx, args[0])
			})
		},
	}
}

func newQueueResume(s *session) *cobra.Command {
	return &cobra.Command{
		Use:               "resume GROUP",
		Short:             "Resume deliveries to a paused queue group",
		Example:           "  pulsectl queue resume senders",
		Args:              oneArgument("GROUP"),
		ValidArgsFunction: s.groupNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.changeQueue(cmd.Context(), args[0], "resumed", func(ctx context.Context, a *pulsemq.Admin) (string, error) {
				if err := wantKnownQueue(ctx, a, args[0]); err != nil {
					return "", err
				}
				return "", a.ResumeQueue(ctx, args[0])
			})
		},
	}
}

// wantKnownQueue is like wantQueueGroup, but also accepts a group that has settings and doesn't exist yet.
func wantKnownQueue(ctx context.Context, a *pulsemq.Admin, group string) error {
	entries, err := a.QueueConfig(ctx, group)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if entry.Changed {
			return nil
		}
	}
	return wantQueueGroup(ctx, a, group)
}

// changedQueue is a change in JSON output.
type changedQueue struct {
	Group    string `json:"group"`
	Result   string `json:"result"`
	Exists   bool   `json:"exists"`
	DataLoss string `json:"data_loss,omitempty"`
}

// changeQueue applies a change and warns if the group does not exist. Otherwise, altering a
// misspelled name would appear to succeed. The change of a dry run returns its loss.
func (s *session) changeQueue(ctx context.Context, group, result string,
	change func(context.Context, *pulsemq.Admin) (loss string, err error)) error {
	return s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error {
		err := wantQueueGroup(ctx, a, group)
		exists := !errors.Is(err, pulsemq.ErrUnknownGroup)
		if err != nil && exists {
			return err
		}
		loss, err := change(ctx, a)
		if err != nil {
			return err
		}
		if s.output == outputJSON {
			return printJSON(s, changedQueue{group, result, exists, loss})
		}
		if !exists {
			result += "; the group does not exist yet, so this applies when its first worker joins" +
				topicInsteadOfGroup(ctx, a, group)
		}
		_, err = fmt.Fprintf(s.out, "group %s %s\n%s", group, result, lossPreview(loss))
		return err
	})
}

// queueSetting is a setting in JSON output.
type queueSetting struct {
	Group  string `json:"group"`
	Key    string `json:"key"`
	Value  string `json:"value"`
	Source string `json:"source"`
}

func newQueueConfig(s *session) *cobra.Command {
	return &cobra.Command{
		Use:               "config [GROUP...]",
		Short:             "Show one queue group's settings, or every group's non-default settings",
		Example:           "  pulsectl queue config senders\n  pulsectl queue config",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: s.groupNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				list, err := queueSettings(ctx, a, args)
				if err != nil {
					return err
				}
				if s.output == outputJSON {
					return printJSON(s, list...)
				}
				var rows [][]string
				for _, c := range list {
					rows = append(rows, []string{c.Group, c.Key, c.Value, c.Source})
				}
				return s.table([]string{"GROUP", "KEY", "VALUE", "SOURCE"}, rows)
			})
		},
	}
}

// queueSettings returns all settings of the named groups. With no names, it returns the changed
// settings of all groups.
func queueSettings(ctx context.Context, a *pulsemq.Admin, named []string) (list []queueSetting,
	err error) {
	groups := named
	if len(named) == 0 {
		if groups, err = a.ConfiguredQueues(ctx); err != nil {
			return nil, err
		}
	}
	for _, group := range groups {
		entries, err := a.QueueConfig(ctx, group)
		if err != nil {
			return nil, err
		}
		for _, c := range entries {
			if c.Changed {
				list = append(list, queueSetting{group, c.Key, c.Value, "group"})
			} else if len(named) > 0 {
				list = append(list, queueSetting{group, c.Key, c.Value, "default"})
			}
		}
	}
	return list, nil
}
