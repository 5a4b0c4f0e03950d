package main

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// errFindings makes a command fail after it has printed why its check did not pass.
var errFindings = errors.New("the check failed")

// healthReport is the JSON output of health.
type healthReport struct {
	Healthy  bool            `json:"healthy"`
	Findings []alert.Finding `json:"findings"`
}

func newHealth(s *session) *cobra.Command {
	var watch, untilHealthy, strict bool
	var every time.Duration
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Show active alerts and what to do about them",
		Long: `Lists the active alerts of all brokers, followed by each node's free disk space. A
critical alert needs attention now, and a warning needs attention soon. In JSON output,
these severities are "act" and "watch".

Exits with 3 if there is a critical alert, with 1 if no broker is reachable, and with 0
otherwise.`,
		Example: "  pulsectl health\n  pulsectl health --strict -o json",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if every <= 0 {
				return usagef("--every %v: must be greater than 0", every)
			}
			for ctx := cmd.Context(); ; {
				err := s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error {
					return s.health(ctx, a, strict)
				})
				switch {
				case !watch && !untilHealthy, untilHealthy && err == nil:
					return err
				case err == nil, errors.Is(err, errFindings), ctx.Err() != nil:
				case pulsemq.Retriable(err), errors.Is(err, context.DeadlineExceeded):
					fmt.Fprintf(s.err, "pulsectl: %s\n", s.formatError(err))
				default:
					return err
				}
				select {
				case <-time.After(every):
				case <-ctx.Done():
					if untilHealthy {
						return ctx.Err()
					}
					return nil
				}
			}
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&strict, "strict", false, "also exit with 3 if there are warnings")
	flags.BoolVar(&watch, "watch", false, "keep refreshing until interrupted")
	flags.BoolVar(&untilHealthy, "exit-when-healthy", false, "wait until the cluster is healthy, then exit")
	flags.DurationVar(&every, "every", 2*time.Second, "refresh interval for --watch and --exit-when-healthy")
	cmd.AddCommand(newHealthAck(s))
	return cmd
}

func (s *session) health(ctx context.Context, a *pulsemq.Admin, strict bool) error {
	o, err := operate.GetOverview(ctx, a)
	if err != nil {
		return err
	}
	healthy := len(o.Findings) == 0 || !strict && !alert.Urgent(o.Findings)
	switch {
	case s.output == outputJSON:
		err = printJSON(s, healthReport{healthy, o.Findings})
	case len(o.Findings) == 0:
		_, err = fmt.Fprint(s.out, allIsWell(&o, a.Topics(ctx), a.ListGroups(ctx)))
	default:
		for _, f := range o.Findings {
			fmt.Fprintf(s.out, "%-8s  %s: %s\n          %s (alert %s, see %s)\n", severityName(f.Severity),
				printable(f.Summary), printable(f.Detail), printable(f.Next), printable(f.Alert), f.Page)
		}
	}
	if err == nil && s.output != outputJSON {
		_, err = fmt.Fprint(s.out, diskLines(o.Brokers, o.Findings))
	}
	if err == nil && !healthy {
		return errFindings
	}
	return err
}

// allIsWell describes a cluster without alerts. The overview combines topics and groups beyond a limit, so
// it then lists them to count them.
func allIsWell(o *operate.Overview, listTopics iter.Seq2[pulsemq.Topic, error], listGroups iter.Seq2[pulsemq.GroupListing, error]) string {
	topics, groups, note := len(o.Topics), len(o.Groups), ""
	var topicsErr, groupsErr error
	const shared = "Some topics or groups have no metrics of their own, and share the alerts of " + alert.Others + ".\n"
	if slices.ContainsFunc(o.Topics, func(t report.TopicActivity) bool { return t.Name == alert.Others }) {
		note = shared
		topics, topicsErr = countIf(listTopics, func(t pulsemq.Topic) bool { return !operate.Internal(t.Name) })
	}
	if slices.ContainsFunc(o.Groups, func(g report.GroupActivity) bool { return g.Name == alert.Others }) {
		note = shared
		groups, groupsErr = countIf(listGroups, func(g pulsemq.GroupListing) bool {
			return !strings.HasPrefix(g.Group, alert.ReplayGroupPrefix)
		})
	}
	if topicsErr != nil || groupsErr != nil { // the cluster is healthy even if this user can't list them
		return fmt.Sprintf("All is well: %s.\n%s", counted(len(o.Brokers), "node"), note)
	}
	return fmt.Sprintf("All is well: %s, %s, %s.\n%s", counted(len(o.Brokers), "node"), counted(topics, "topic"),
		counted(groups, "group"), note)
}

func countIf[T any](items iter.Seq2[T, error], counts func(T) bool) (n int, _ error) {
	for item, err := range items {
		if err != nil {
			return 0, err
		}
		if counts(item) {
			n++
		}
	}
	return n, nil
}

// severityName returns the name that the Prometheus rules and the console use for a severity.
func severityName(severity alert.Severity) string {
	if severity == alert.Act {
		return "critical"
	}
	return "warning"
}

// diskLines reports each node's free space, and either when it will run out or why there is no
// forecast. It omits "no forecast" for a node whose DiskFillsUp alert has just made one.
func diskLines(brokers []report.Broker, findings []alert.Finding) (lines string) {
	for _, b := range brokers {
		if b.Error != "" {
			continue
		}
		lines += fmt.Sprintf("Disk of node %d: %s free", b.Node,
			words.Bytes(float64(b.DiskFreeBytes)))
		alerted := slices.ContainsFunc(findings, func(f alert.Finding) bool {
			return f.Alert == "DiskFillsUp" && f.Subject == fmt.Sprint(b.Node)
		})
		if b.DiskSecondsLeft > 0 {
			lines += ", full in " + words.Seconds(b.DiskSecondsLeft) + " at the current rate"
		} else if b.DiskNoForecast != "" && !alerted {
			lines += "; no forecast: " + printable(b.DiskNoForecast)
		}
		lines += ".\n"
	}
	return lines
}
