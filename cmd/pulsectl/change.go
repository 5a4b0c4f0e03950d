package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
)

// change says whether a command that destroys or moves something does it. All of them take
// --execute, which does it, and --dry-run, which only shows it. Without either most only show it;
// those that scripts were written for before there was the rule do it at once, and ask when a
// person types them.
type change struct {
	atOnce          bool
	execute, dryRun bool
}

// errDeclined is the end of a command whose question was not answered with yes.
var errDeclined = errors.New("nothing was changed")

// changeHelp is for the help of commands that act at once.
const changeHelp = `This command asks for confirmation when you type it in a terminal, but not in a script.
Use --execute to skip the prompt, or --dry-run to preview the change.`

func (c *change) flags(cmd *cobra.Command) {
	execute, dryRun := "apply the change (the default is a dry run)",
		"preview the change without applying it (the default)"
	if c.atOnce {
		execute, dryRun = "apply the change without asking for confirmation", "preview the change without applying it"
	}
	cmd.Flags().BoolVar(&c.execute, "execute", false, execute)
	cmd.Flags().BoolVar(&c.dryRun, "dry-run", false, dryRun)
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if c.execute && c.dryRun {
			return usagef("--execute and --dry-run cannot be used together")
		}
		if !c.execute && (!c.atOnce || cmd.Flags().Changed("execute")) { // also --execute=false
			c.dryRun = true
		}
		return run(cmd, args)
	}
}

// asks says whether a person typed a command that acts at once, and has not said that it should.
func (s *session) asks(c *change) bool { return c.atOnce && !c.execute && !c.dryRun && s.typed() }

// confirm ends a command whose question is not answered with yes.
func (s *session) confirm(ctx context.Context, what string) error {
	yes, err := s.ask(ctx, what+"?")
	if err == nil && !yes {
		err = errDeclined
	}
	return err
}
