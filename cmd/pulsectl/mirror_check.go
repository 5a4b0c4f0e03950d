package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/mirror"
)

// differenceNamesMax limits the names that the text output shows for one difference.
const differenceNamesMax = 10

func newMirrorCheck(s *session) *cobra.Command {
	var f mirrorFlags
	cmd := &cobra.Command{
		Use:   "check --from kafka://HOST:PORT",
		Short: "List what would behave differently after a migration or a failover",
		Long: `Compares the source's settings, topics, sizes, groups, users, ACLs and quotas with this
cluster, and says what to do about each difference. It changes nothing. Give it the same
topics, groups, --config, --replicas, --users and --keep-user as pulsectl mirror run.
Run it while the consumers are connected.

For a PulseMQ source, it also compares passwords, lockouts, roles, queue groups' settings, cron
schedules, listeners and the identity provider. That needs the secure and operate permissions
in both clusters. Without --users, a missing permission for these is only a warning.

A difference is critical or a warning. Anything that could not be read is listed as
unchecked. The exit code is 3 if something is critical or unchecked.`,
		Example: "  pulsectl mirror check --from kafka://kafka-1:9092",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.withMirror(cmd.Context(), &f, true, func(m *mirror.Mirror) error {
				found, err := m.Check(cmd.Context())
				if err == nil {
					err = s.printDifferences(found)
				}
				if err == nil && slices.ContainsFunc(found, func(d mirror.Difference) bool { return d.Severity != mirror.Warning }) {
					return errFindings
				}
				return err
			})
		},
	}
	f.register(cmd)
	f.registerGroupSelection(cmd)
	f.registerNewTopics(cmd)
	acceptDefaults(cmd, "scheduled")
	cmd.Flags().BoolVar(&f.options.Users, "users", false, "exit with 3 if a PulseMQ source's users or settings can't be compared")
	declareKeptUsers(cmd, &f.keptUsers)
	return cmd
}

func (s *session) printDifferences(found []mirror.Difference) error {
	if s.output == outputJSON {
		return printJSON(s, found...)
	}
	var b strings.Builder
	counts := map[mirror.Severity]int{}
	for _, d := range found {
		counts[d.Severity]++
		fmt.Fprintf(&b, "%s: %s\n", d.Severity, printable(d.Text))
		for _, name := range d.Names[:min(len(d.Names), differenceNamesMax)] {
			fmt.Fprintf(&b, "  - %s: %s\n", d.Kind, printable(name))
		}
		if more := len(d.Names) - differenceNamesMax; more > 0 {
			fmt.Fprintf(&b, "  - and %d more (-o json lists all)\n", more)
		}
		fmt.Fprintf(&b, "  %s\n\n", printable(d.Advice))
	}
	_, err := fmt.Fprintf(s.out, "%s%d critical, %d unchecked, %s. Nothing was changed.\n", &b, counts[mirror.Critical],
		counts[mirror.Unchecked], counted(counts[mirror.Warning], "warning"))
	return err
}
