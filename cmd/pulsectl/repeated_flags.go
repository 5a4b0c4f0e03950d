package main

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// overridableFlags change neither what a command does nor where, so a script may override its own default.
var overridableFlags = []string{"output", "timeout"}

// checkRepeatedFlags rejects a flag that takes one value, but was given several. The parser would keep only the last.
func (s *session) checkRepeatedFlags(cmd *cobra.Command) error {
	flags := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
	flags.SetNormalizeFunc(withKafkaFlags)
	flags.AddFlagSet(cmd.Flags())
	given := map[string]string{}
	return flags.ParseAll(s.args, func(flag *pflag.Flag, value string) error {
		earlier, repeated := given[flag.Name]
		given[flag.Name] = value
		_, list := flag.Value.(pflag.SliceValue)
		if !repeated || value == earlier || list || slices.Contains(overridableFlags, flag.Name) {
			return nil
		}
		// The error omits the values, which may be payloads.
		return usagef("--%s is specified twice, but takes only one value", flag.Name)
	})
}
