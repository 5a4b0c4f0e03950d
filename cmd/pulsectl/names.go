package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// allTopics returns the names of all topics.
func allTopics(ctx context.Context, a *pulsemq.Admin) (names []string, err error) {
	for topic, err := range a.Topics(ctx) {
		if err != nil {
			return nil, err
		}
		names = append(names, topic.Name)
	}
	return names, nil
}

// allGroups returns the names of all groups.
func allGroups(ctx context.Context, a *pulsemq.Admin) (names []string, err error) {
	for group, err := range a.ListGroups(ctx) {
		if err != nil {
			return nil, err
		}
		names = append(names, group.Group)
	}
	return names, nil
}

type listNames func(context.Context, *pulsemq.Admin) ([]string, error)

// namesTime limits name lookups, because the user is waiting and did not ask for them.
const namesTime = 3 * time.Second

func (s *session) names(ctx context.Context, list listNames) (names []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, namesTime)
	defer cancel()
	err = s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) (err error) {
		names, err = list(ctx, a)
		return err
	})
	return names, err
}

// complete fetches names for shell completion.
func (s *session) complete(ctx context.Context, list listNames) ([]string,
	cobra.ShellCompDirective) {
	names, err := s.names(ctx, list)
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// topicNames completes the name of a topic as the only argument.
func (s *session) topicNames(cmd *cobra.Command, args []string, _ string) ([]string,
	cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return s.complete(cmd.Context(), allTopics)
}

// moreTopicNames completes the names of any number of topics.
func (s *session) moreTopicNames(cmd *cobra.Command, args []string, _ string) ([]string,
	cobra.ShellCompDirective) {
	names, directive := s.complete(cmd.Context(), allTopics)
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(args, name) }),
		directive
}

// groupNames completes the name of a group as the only argument.
func (s *session) groupNames(cmd *cobra.Command, args []string, _ string) ([]string,
	cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return s.complete(cmd.Context(), allGroups)
}

// completeFlag completes the value of a flag.
func (s *session) completeFlag(cmd *cobra.Command, flag string, list listNames) {
	_ = cmd.RegisterFlagCompletionFunc(flag,
		func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
			return s.complete(cmd.Context(), list)
		})
}

// suggestLettersMin is the minimum length at which names are considered similar.
const suggestLettersMin = 3

// suggest appends a similarly spelled name to an error about an unknown topic or group.
func (s *session) suggest(ctx context.Context, cmd *cobra.Command, failed error) string {
	list, flags := allTopics, []string{"topic", "to"}
	switch {
	case errors.Is(failed, pulsemq.ErrUnknownTopic):
	case errors.Is(failed, pulsemq.ErrUnknownGroup):
		list, flags = allGroups, []string{"group"}
	default:
		return ""
	}
	given := cmd.Flags().Args()
	for _, name := range flags {
		if flag := cmd.Flags().Lookup(name); flag != nil && flag.Changed {
			given = append(given, flag.Value.String())
		}
	}
	names, err := s.names(ctx, list)
	if err != nil {
		return ""
	}
	for _, name := range given {
		if len(name) < suggestLettersMin || slices.Contains(names, name) {
			continue
		}
		if near := core.Nearest(name, names); near != "" {
			return fmt.Sprintf("; did you mean %q?", near)
		}
	}
	return ""
}
