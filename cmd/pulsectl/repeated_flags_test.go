package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func TestNoCommandDropsARepeatedFlag(t *testing.T) {
	checked := 0
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		cmd.InheritedFlags() // adds the global flags to the command's own
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			s := &session{args: []string{"--" + flag.Name + "=1", "--" + flag.Name + "=0"}}
			kind := flag.Value.Type()
			allowed := strings.HasSuffix(kind, "Array") || strings.HasSuffix(kind, "Slice") ||
				flag.Name == "output" || flag.Name == "timeout"
			if err := s.checkRepeatedFlags(cmd); (err == nil) != allowed {
				t.Errorf("%s --%s (%s) twice: got the error %v, want it allowed: %t", cmd.CommandPath(), flag.Name, kind, err, allowed)
			}
			checked++
		})
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	if visit(newRoot(&session{})); checked == 0 {
		t.Fatal("no command has a flag")
	}
}
