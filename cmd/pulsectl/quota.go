package main

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const noQuota = "unlimited"

// quotaText is a quota as people write it; empty is not said.
type quotaText struct {
	Produce     string `yaml:"produce,omitempty" json:"produce,omitempty"`
	Fetch       string `yaml:"fetch,omitempty" json:"fetch,omitempty"`
	Connections string `yaml:"connections,omitempty" json:"connections,omitempty"`
}

func quotaTextOf(q proto.AccessQuota) (t quotaText) {
	if q.ProduceBytes > 0 {
		t.Produce = core.Size(q.ProduceBytes).String()
	}
	if q.FetchBytes > 0 {
		t.Fetch = core.Size(q.FetchBytes).String()
	}
	if q.Connections > 0 {
		t.Connections = fmt.Sprint(q.Connections)
	}
	return t
}

// applyTo changes what is said.
func (t quotaText) applyTo(q *proto.AccessQuota) error {
	count := func(text string) (int64, error) { return strconv.ParseInt(text, 10, 32) }
	return errors.Join(parseQuota(&q.ProduceBytes, "produce", t.Produce, core.ParseSize),
		parseQuota(&q.FetchBytes, "fetch", t.Fetch, core.ParseSize),
		parseQuota(&q.Connections, "connections", t.Connections, count))
}

func parseQuota[T uint32 | uint64, N ~int64](to *T, name, text string,
	parse func(string) (N, error)) error {
	switch n, err := parse(text); {
	case text == "":
	case text == noQuota:
		*to = 0
	case err != nil || n <= 0:
		return fmt.Errorf("%s %q: must be an amount greater than 0, or %s", name, text, noQuota)
	default:
		*to = T(n)
	}
	return nil
}

func newQuota(s *session) *cobra.Command {
	return parentCommand("quota", "Manage quotas", newQuotaSet(s),
		newQuotaList(s))
}

func newQuotaSet(s *session) *cobra.Command {
	var text quotaText
	cmd := &cobra.Command{
		Use:     "set PRINCIPAL",
		Short:   "Set a principal's per-broker quotas (use " + noQuota + " to remove one)",
		Example: "  pulsectl quota set billing --produce 10MB --fetch 50MB --connections 20",
		Args:    oneArgument("PRINCIPAL"),
		RunE: func(cmd *cobra.Command, args []string) error {
			p, err := s.wholePolicy(cmd.Context())
			if err != nil {
				return err
			}
			name := principalOf(access.User, args[0])
			quota := cmp.Or(p.Entry(name), new(access.Entry)).Quota
			if err := text.applyTo(&quota); err != nil {
				return usageError{err}
			}
			return s.alterAccess(cmd.Context(),
				proto.AccessChange{Op: proto.AccessOpSetQuota, Principal: name, Quota: &quota})
		},
	}
	cmd.Flags().StringVar(&text.Produce, "produce", "", "maximum `bytes` produced per second")
	cmd.Flags().StringVar(&text.Fetch, "fetch", "", "maximum `bytes` fetched per second")
	cmd.Flags().StringVar(&text.Connections, "connections", "", "maximum `number` of connections")
	cmd.MarkFlagsOneRequired("produce", "fetch", "connections")
	return cmd
}

func newQuotaList(s *session) *cobra.Command {
	type line struct {
		Name string `json:"name"`
		quotaText
	}
	return &cobra.Command{
		Use:     "list",
		Short:   "List the principals that have quotas",
		Example: "  pulsectl quota list",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			p, err := s.wholePolicy(cmd.Context())
			if err != nil {
				return err
			}
			var lines []line
			for _, e := range p.Entries() {
				if e.Quota != (proto.AccessQuota{}) {
					lines = append(lines, line{e.Name, quotaTextOf(e.Quota)})
				}
			}
			return printList(s, lines, []string{"NAME", "PRODUCE", "FETCH", "CONNECTIONS"},
				func(l line) []string {
					return []string{l.Name, cmp.Or(l.Produce, noQuota), cmp.Or(l.Fetch, noQuota),
						cmp.Or(l.Connections, noQuota)}
				})
		},
	}
}
