package main

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Both words remove a principal's own limit. pulsectl rejects the first if a default would apply.
const (
	noQuota      = "unlimited"
	defaultQuota = "default"
)

// quotaText is a quota in human-readable form. An empty field is unspecified.
type quotaText struct {
	Produce     string `yaml:"produce,omitempty" json:"produce,omitempty"`
	Fetch       string `yaml:"fetch,omitempty" json:"fetch,omitempty"`
	Connections string `yaml:"connections,omitempty" json:"connections,omitempty"`
	Topics      string `yaml:"topics,omitempty" json:"topics,omitempty"`
	Partitions  string `yaml:"partitions,omitempty" json:"partitions,omitempty"`
	Groups      string `yaml:"groups,omitempty" json:"groups,omitempty"`

	TransactionalIDs string `yaml:"transactional_ids,omitempty" json:"transactional_ids,omitempty"`
}

func quotaTextOf(q proto.AccessQuota) (t quotaText) {
	if q.ProduceBytes > 0 {
		t.Produce = core.Size(q.ProduceBytes).String()
	}
	if q.FetchBytes > 0 {
		t.Fetch = core.Size(q.FetchBytes).String()
	}
	count := func(n uint32) string {
		if n == 0 {
			return ""
		}
		return fmt.Sprint(n)
	}
	t.Connections, t.Topics = count(q.Connections), count(q.Topics)
	t.Partitions, t.Groups = count(q.Partitions), count(q.Groups)
	t.TransactionalIDs = count(q.TransactionalIDs)
	return t
}

// quotaNames are the limits in the order of quotaText.values.
var quotaNames = []string{"produce", "fetch", "connections", "topics", "partitions", "groups", "transactional-ids"}

func (t quotaText) values() []string {
	return []string{t.Produce, t.Fetch, t.Connections, t.Topics, t.Partitions, t.Groups, t.TransactionalIDs}
}

// summary lists only the limits that are set.
func (t quotaText) summary() string {
	var limits []string
	for i, limit := range t.values() {
		if limit != "" {
			limits = append(limits, quotaNames[i]+"="+limit)
		}
	}
	return cmp.Or(strings.Join(limits, " "), "(no limits of its own)")
}

// defaultsFor returns the part of the default quota that can apply to a principal.
func defaultsFor(p *access.Policy, name string) quotaText {
	if name == access.Default {
		return quotaText{}
	}
	return quotaTextOf(p.QuotaOf(new(access.Identity), p.Permissions(&access.Identity{Name: name})))
}

// roleLimitsFor returns the limits that a principal's roles can supply. A token's groups are known only
// when it authenticates.
func roleLimitsFor(p *access.Policy, name string) quotaText {
	id := &access.Identity{Name: name}
	if p.Permissions(id).IsAdmin() {
		return quotaText{}
	}
	return quotaTextOf(p.MemberQuota(id))
}

// checkRoleLimits rejects "unlimited" for a limit that a role would then provide.
func checkRoleLimits(wanted, ofRoles quotaText) error {
	for i, limit := range ofRoles.values() {
		if wanted.values()[i] == noQuota && limit != "" {
			return fmt.Errorf("%s cannot be %s, because one of the principal's roles limits it to %s: specify a higher limit instead, or %q to use the role's limit",
				quotaNames[i], noQuota, limit, defaultQuota)
		}
	}
	return nil
}

// checkUnlimited rejects "unlimited" for a limit that the default quota would then provide.
func (t quotaText) checkUnlimited(defaults quotaText) error {
	for i, limit := range defaults.values() {
		if t.values()[i] == noQuota && limit != "" {
			return fmt.Errorf("%s cannot be %s, because the default quota is %s: specify a higher limit instead, or %q to use the default quota",
				quotaNames[i], noQuota, limit, defaultQuota)
		}
	}
	return nil
}

// applyTo changes only the specified limits.
func (t quotaText) applyTo(q *proto.AccessQuota) error {
	count := func(text string) (int64, error) { return strconv.ParseInt(text, 10, 32) }
	return errors.Join(parseQuota(&q.ProduceBytes, "produce", t.Produce, core.ParseSize),
		parseQuota(&q.FetchBytes, "fetch", t.Fetch, core.ParseSize),
		parseQuota(&q.Connections, "connections", t.Connections, count),
		parseQuota(&q.Topics, "topics", t.Topics, count),
		parseQuota(&q.Partitions, "partitions", t.Partitions, count),
		parseQuota(&q.Groups, "groups", t.Groups, count),
		parseQuota(&q.TransactionalIDs, "transactional-ids", t.TransactionalIDs, count))
}

func parseQuota[T uint32 | uint64, N ~int64](to *T, name, text string,
	parse func(string) (N, error)) error {
	switch n, err := parse(text); {
	case text == "":
	case text == noQuota, text == defaultQuota:
		*to = 0
	case err != nil || n <= 0:
		return fmt.Errorf("%s %q: must be \"%s\", \"%s\" or an amount greater than 0", name, text, noQuota,
			defaultQuota)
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
	var isDefault bool
	cmd := &cobra.Command{
		Use:   "set PRINCIPAL",
		Short: "Set a principal's quota, or the default quota",
		Long: `Limits on rates and connections apply per broker. Limits on topics, partitions, groups
and transactional IDs are cluster-wide. To remove a limit, set it to unlimited or default.

The quota of a role or group applies to each member separately. A limit that a principal
doesn't set is the highest among its roles and groups, or else comes from the default
quota. Administrators have only their own quota.`,
		Example: `  pulsectl quota set billing --produce 10MB --fetch 50MB --connections 20
  pulsectl quota set group:billing --produce 10MB
  pulsectl quota set --default --connections 100 --topics 50 --partitions 500`,
		Args: func(cmd *cobra.Command, args []string) error {
			if !isDefault {
				return oneArgument("PRINCIPAL")(cmd, args)
			}
			if len(args) > 0 {
				return usagef("give either a principal or --default, not both")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			p, err := s.wholePolicy(cmd.Context())
			if err != nil {
				return err
			}
			name := access.Default
			if !isDefault {
				name = principalOf(access.User, args[0])
			}
			has := cmp.Or(p.Entry(name), new(access.Entry)).Quota
			quota := has
			err = cmp.Or(text.applyTo(&quota), checkRoleLimits(text, roleLimitsFor(p, name)),
				text.checkUnlimited(defaultsFor(p, name)))
			if err != nil {
				return usageError{err}
			}
			err = s.alterAccess(cmd.Context(), access.QuotaChanges(name, has, quota)...)
			if err != nil && name == access.User+access.Default && p.Entry(name) == nil {
				return fmt.Errorf("%w; to set the default quota, use pulsectl quota set --default", err)
			}
			return err
		},
	}
	cmd.Flags().StringVar(&text.Produce, "produce", "", "maximum `bytes` produced per second")
	cmd.Flags().StringVar(&text.Fetch, "fetch", "", "maximum `bytes` fetched per second")
	cmd.Flags().StringVar(&text.Connections, "connections", "", "maximum `number` of connections")
	cmd.Flags().StringVar(&text.Topics, "topics", "", "maximum `number` of topics that the principal can manage")
	cmd.Flags().StringVar(&text.Partitions, "partitions", "", "maximum `number` of partitions in the topics that the principal can manage")
	cmd.Flags().StringVar(&text.Groups, "groups", "", "maximum `number` of groups that the principal can join or manage")
	cmd.Flags().StringVar(&text.TransactionalIDs, "transactional-ids", "", "maximum `number` of transactional IDs; each of the 16 coordinators allows a sixteenth")
	cmd.Flags().BoolVar(&isDefault, "default", false, "set the default quota instead of a principal's")
	cmd.MarkFlagsOneRequired(quotaNames...)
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
			return printList(s, lines, []string{"NAME", "PRODUCE", "FETCH", "CONNECTIONS", "TOPICS",
				"PARTITIONS", "GROUPS", "TRANSACTIONAL IDS"},
				func(l line) []string {
					row, defaults := []string{l.Name}, defaultsFor(p, l.Name).values()
					ofRoles := roleLimitsFor(p, l.Name).values()
					for i, limit := range l.values() {
						if limit == "" && ofRoles[i] != "" {
							limit = "role"
						} else if limit == "" && defaults[i] != "" {
							limit = defaultQuota
						}
						row = append(row, cmp.Or(limit, noQuota))
					}
					return row
				})
		},
	}
}
