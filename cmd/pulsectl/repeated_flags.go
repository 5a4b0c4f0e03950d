package main

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/pulsemq/pulsemq/core"
)

// checkRepeatedFlags looks for a command's flags that take one value, but were given several. The last one counts,
// because scripts override their own defaults in that way. Only a second file is an error, since it looks like more input.
func (s *session) checkRepeatedFlags(cmd *cobra.Command) error {
	flags := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
	flags.SetNormalizeFunc(withKafkaFlags)
	flags.AddFlagSet(cmd.Flags())
	given := map[string]string{}
	return flags.ParseAll(s.args, func(flag *pflag.Flag, value string) error {
		earlier, repeated := given[flag.Name]
		given[flag.Name] = value
		if !repeated || value == earlier || !takesOneValue(flag) || cmd.Root().PersistentFlags().Lookup(flag.Name) != nil {
			return nil
		}
		if flag.Name == "file" {
			return usagef("--file is specified twice, as %s and %s; %s reads one file, so merge them",
				core.Quote(earlier), core.Quote(value), cmd.CommandPath())
		}
		// The values may be payloads.
		fmt.Fprintf(s.err, "warning: --%s takes one value, so only the last one is used\n", flag.Name)
		return nil
	})
}

func takesOneValue(flag *pflag.Flag) bool {
	_, list := flag.Value.(pflag.SliceValue)
	return !list && flag.Value.Type() != "bool"
}
