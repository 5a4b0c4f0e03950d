package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// addCommands adds the top-level commands in the sections that --help and docs/pulsectl.md show.
func addCommands(root *cobra.Command, s *session) {
	section := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, cmd := range commands {
			cmd.GroupID = title
			root.AddCommand(cmd)
		}
	}
	section("Messages", newProduce(s), newConsume(s), newRequest(s), newScheduled(s), newCron(s))
	section("Topics and groups", newTopic(s), newGroup(s), newTransaction(s))
	section("Queues", newQueue(s), newDLQ(s))
	section("Configuration as code", newExport(s), newDiff(s), newApply(s))
	section("Cluster", newCluster(s), newUpgrade(s))
	section("Monitoring", newHealth(s), newTop(s), newEvents(s), newConnections(s), newWebConsole(s))
	section("Backup and storage", newBackup(s), newRestore(s), newRemote(s), newMirror(s), newScrub(s), newDebug(s))
	section("Security", newUser(s), newRole(s), newGrant(s), newRevoke(s), newAccess(s), newQuota(s),
		newTLS(s))
	section("Other", newProfile(s), newVersion())
	addAllowStale(root, s)
	root.SetHelpCommandGroupID("Other")
	root.SetCompletionCommandGroupID("Other")
}

// synonyms maps the words that other tools use to the names of pulsectl's commands.
var synonyms = map[string][]string{
	"ls":            {"list"},
	"add":           {"create", "set"},
	"rm":            {"delete"},
	"remove":        {"delete", "decommission"},
	"show":          {"describe", "info"},
	"get":           {"describe", "peek"},
	"info":          {"describe"},
	"status":        {"health", "describe"},
	"update":        {"alter", "set"},
	"edit":          {"alter", "set"},
	"send":          {"produce"},
	"publish":       {"produce"},
	"read":          {"consume"},
	"subscribe":     {"consume"},
	"reset":         {"seek"},
	"reset-offsets": {"seek"},
	"retry":         {"replay"},
	"redrive":       {"replay"},
	"purge":         {"trim"},
	"acl":           {"access"},
}

// unknownCommand is the error for a subcommand that parent does not have. It points to the nearest
// real command, or lists them all if none is near.
func unknownCommand(parent *cobra.Command, name string) error {
	if near := nearestCommands(parent, name); len(near) > 0 {
		return usagef("%s has no command %q; did you mean %s?", parent.CommandPath(), name,
			strings.Join(near, " or "))
	}
	var all []string
	for _, cmd := range parent.Commands() {
		all = append(all, cmd.Name())
	}
	return usagef("%s has no command %q; its commands are %s", parent.CommandPath(), name,
		strings.Join(all, ", "))
}

// nearestCommands looks for a synonym, then for the same name under a related parent, and then for
// a similar spelling.
func nearestCommands(parent *cobra.Command, name string) (near []string) {
	for _, cmd := range parent.Commands() {
		if slices.Contains(synonyms[name], cmd.Name()) {
			near = append(near, cmd.Name())
		}
	}
	if len(near) > 0 {
		return near
	}
	for _, other := range parent.Root().Commands() {
		// The group commands also work on queue groups.
		related := !parent.HasParent() || parent.Name() == "queue" && other.Name() == "group"
		for _, cmd := range other.Commands() {
			if related && cmd.Name() == name {
				near = append(near, cmd.CommandPath())
			}
		}
	}
	if len(near) > 0 {
		return near
	}
	parent.SuggestionsMinimumDistance = 2 // maximum edit distance
	return parent.SuggestionsFor(name)
}
