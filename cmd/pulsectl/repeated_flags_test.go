package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func TestNoCommandDropsARepeatedFlagSilently(t *testing.T) {
	checked := 0
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		cmd.LocalNonPersistentFlags().VisitAll(func(flag *pflag.Flag) {
			kind := flag.Value.Type()
			if kind == "bool" {
				return
			}
			var warnings strings.Builder
			s := &session{args: []string{"--" + flag.Name + "=1", "--" + flag.Name + "=2"}, err: newConsole(&warnings)}
			err := s.checkRepeatedFlags(cmd)
			reported := err != nil || warnings.Len() > 0
			if list := strings.HasSuffix(kind, "Array") || strings.HasSuffix(kind, "Slice"); reported == list {
				t.Errorf("%s --%s (%s): error %v, warning %q", cmd.CommandPath(), flag.Name, kind, err, warnings.String())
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
