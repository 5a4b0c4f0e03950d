package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
)

// change decides whether a command that destroys or moves data takes effect. All such commands
// accept --execute and --dry-run. With neither flag, most do a dry run. Older commands act
// immediately, for compatibility with scripts, but ask for confirmation when run interactively.
type change struct {
	atOnce          bool
	execute, dryRun bool
}

// errDeclined is returned when the user does not confirm.
var errDeclined = errors.New("nothing was changed")

// changeHelp is help text for commands that act immediately.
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

// asks reports whether to prompt: the command acts immediately and was typed without --execute.
func (s *session) asks(c *change) bool { return c.atOnce && !c.execute && !c.dryRun && s.typed() }

// confirm prompts the user and returns an error unless the answer is yes.
func (s *session) confirm(ctx context.Context, what string) error {
	yes, err := s.ask(ctx, what+"?")
	if err == nil && !yes {
		err = errDeclined
	}
	return err
}
