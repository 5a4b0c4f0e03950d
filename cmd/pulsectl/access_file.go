package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/spec"
	"github.com/pulsemq/pulsemq/admin/spec/yamlfile"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// declaration is a principal's entry in an access file, keyed by name. It contains no secrets, so
// the file can be kept in Git.
type declaration struct {
	Disabled *bool     `yaml:"disabled,omitempty" json:"disabled,omitempty"`
	Roles    []string  `yaml:"roles,omitempty,flow" json:"roles,omitempty"`
	Grants   []string  `yaml:"grants,omitempty" json:"grants,omitempty"`
	Quota    quotaText `yaml:"quota,omitempty,flow" json:"quota,omitzero"`

	// ACLs are listed under their own spelling of the principal, such as User:shop.
	ACLs []declaredACL `yaml:"acls,omitempty" json:"acls,omitempty"`
}

type declaredACL struct {
	operate.ACLRule `yaml:",inline"`
	// MatchesNothing confirms a deny that is otherwise rejected as a mistake. A cluster can have one, because the
	// broker accepts it, and the export of that cluster must be valid for a new one.
	MatchesNothing bool `yaml:"matches_nothing,omitempty" json:"matches_nothing,omitempty"`
}

func (d declaration) disabled() bool { return d.Disabled != nil && *d.Disabled }

func (d declaration) addTo(f *spec.Access, name string) (err error) {
	if d.ACLs != nil {
		f.AllDenies = true
		f.ACLs[name] = make([]access.ACL, len(d.ACLs))
		for i, rule := range d.ACLs {
			if f.ACLs[name][i], err = parseACL(operate.ACL{Principal: name, ACLRule: rule.ACLRule}); err != nil {
				return fmt.Errorf("ACL %d: %w", i+1, err)
			}
		}
		onlyACLs := !d.disabled() && len(d.Roles)+len(d.Grants) == 0 && d.Quota == quotaText{}
		if onlyACLs && access.NameProblem(name) != "" {
			return nil
		}
	}
	f.Principals[name], err = d.entry(name)
	return err
}

func declare(e *access.Entry) declaration {
	d := declaration{Quota: quotaTextOf(e.Quota)}
	if e.Disabled {
		d.Disabled = new(true)
	}
	for _, role := range e.Roles {
		d.Roles = append(d.Roles, role[len(access.Role):])
	}
	for i := range e.Grants {
		d.Grants = append(d.Grants, access.GrantText(&e.Grants[i]))
	}
	slices.Sort(d.Grants)
	return d
}

// declareAll returns a policy's principals and ACLs, except for the built-in roles.
func declareAll(p *access.Policy) map[string]declaration {
	all := map[string]declaration{}
	for _, e := range p.Entries() {
		if !access.BuiltIn(e.Name) {
			all[e.Name] = declare(e)
		}
	}
	for _, acl := range p.ACLs() {
		d := all[acl.Principal]
		d.ACLs = append(d.ACLs, declaredACL{operate.ACLOf(acl).ACLRule, acl.Deny && (operate.CheckACLMatches(acl) != nil || p.CheckDeny(acl) != nil)})
		all[acl.Principal] = d
	}
	return all
}

func (d declaration) entry(name string) (e *access.Entry, err error) {
	if problem := access.NameProblem(name); problem != "" {
		if principal := access.PrincipalOf(name); access.NameProblem(principal) == "" {
			return nil, fmt.Errorf("this spelling can have only acls: write %s for the other keys", principal)
		}
		return nil, errors.New(problem)
	}
	e = &access.Entry{Name: name, Disabled: d.disabled()}
	for _, role := range d.Roles {
		e.Roles = append(e.Roles, principalOf(access.Role, role))
	}
	for _, text := range d.Grants {
		g, err := access.ParseGrant(text)
		if err != nil {
			return nil, fmt.Errorf("grant %q: %w", text, err)
		}
		e.Grants = append(e.Grants, *g)
	}
	return e, d.Quota.applyTo(&e.Quota)
}

func newAccessExport(s *session) *cobra.Command {
	return &cobra.Command{
		Use:     "export",
		Short:   "Export all principals and ACLs as YAML, without passwords",
		Example: "  pulsectl access export > access.yaml",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := s.connect(cmd.Context())
			if err != nil {
				return err
			}
			defer client.Close()
			r, err := spec.Target{Admin: client.Admin(), Timeout: s.timeout}.Reader(cmd.Context())
			if err != nil {
				return err
			}
			if !r.Secure {
				return lacksSecure(r.Name)
			}
			all := declareAll(r.Policy)
			if s.output == outputJSON {
				return printJSON(s, all)
			}
			var document yaml.Node
			if err := document.Encode(all); err != nil {
				return err
			}
			return yamlfile.Write(s.out, &document)
		},
	}
}

// newAccessApply builds the apply command, or the diff command, which only previews the changes.
func newAccessApply(s *session, verb string) *cobra.Command {
	flags := applyFlags{commits: verb == "apply"}
	run := s.apply
	cmd := &cobra.Command{
		Use:     verb,
		Short:   "Apply principals from a YAML file (set new users' passwords with user rotate)",
		Example: "  pulsectl access " + verb + " -f access.yaml",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := readDeclarations(flags.file)
			if err != nil {
				return fmt.Errorf("%s: %w", flags.file, err)
			}
			return s.withPlan(cmd.Context(), &clusterFile{name: flags.file, Access: all, onlyAccess: true}, &flags, run)
		},
	}
	if verb == "diff" {
		run = s.diffAccess
		cmd.Short = "Show what apply would change, and exit with 1 if there are differences"
	} else {
		cmd.Long = `Makes the changes that pulsectl access diff shows. Give each new user a password with
pulsectl user rotate.

A deny stays without --prune, and a disabled principal stays disabled without
--` + enableFlag + `. If the cluster still differs from the file for that reason,
apply makes all other changes and exits with 3.`
	}
	cmd.Flags().StringVarP(&flags.file, "file", "f", "", "YAML `file` in the format that export prints")
	_ = cmd.MarkFlagRequired("file")
	cmd.Flags().BoolVar(&flags.prune, "prune", false, "delete principals and ACLs that are not in the file")
	cmd.Flags().BoolVar(&flags.enable, enableFlag, false, enableUsage)
	return cmd
}

func (s *session) diffAccess(_ context.Context, p *filePlan) error {
	s.warnOfRefusals(p)
	s.warnOfUnresolved(p.Unresolved)
	if err := s.printPlanned(p.file, p.Changes...); err != nil || len(p.Changes)+len(p.Unresolved) == 0 {
		return err
	}
	return fmt.Errorf("the cluster differs from %s", p.file.name)
}

func readDeclarations(path string) (map[string]declaration, error) {
	data, err := readYAMLFile(path)
	if err != nil {
		return nil, err
	}
	in := yaml.NewDecoder(strings.NewReader(yamlfile.Text(data)))
	in.KnownFields(true)
	var all map[string]declaration
	if err := in.Decode(&all); err != nil && err != io.EOF {
		return nil, err
	}
	if len(all) == 0 || in.Decode(new(any)) != io.EOF { // --prune would delete unread entries
		return nil, errors.New("the file must contain a single YAML document with at least one principal")
	}
	return all, nil
}

func newWantedAccess() *spec.Access {
	return &spec.Access{Principals: map[string]*access.Entry{}, ACLs: map[string][]access.ACL{}}
}

// addDeclaration adds one of a file's principals to wanted.
func addDeclaration(wanted *spec.Access, all map[string]declaration, name string) error {
	if err := all[name].addTo(wanted, name); err != nil || name == access.Default {
		return err
	}
	var defaults proto.AccessQuota
	_ = all[access.Default].Quota.applyTo(&defaults) // adding the default quota reports the errors
	return all[name].Quota.checkUnlimited(quotaTextOf(defaults))
}
