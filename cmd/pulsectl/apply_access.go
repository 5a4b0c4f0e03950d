package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/spec"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// accessPlan is the difference between a policy and an access file, or the access section of a cluster file.
type accessPlan struct {
	changes    []proto.AccessChange
	unresolved []spec.Change  // the differences that the changes leave
	problems   []spec.Problem // mistakes in the file
	refusals   []spec.Problem // reasons why the file can be compared, but not applied with these flags
	warnings   []spec.Problem
	checked    map[access.ACL]bool // the ACLs that have matches_nothing, or whose mistake has been reported
}

func lacksReview(principal string) string {
	return principal + " lacks the secure permission on the cluster, or the read-only ACLs describe and describe_configs on it"
}

func accessProblem(text string, keys ...string) spec.Problem {
	return spec.Problem{Path: append([]string{"access"}, keys...), Text: text}
}

func (p *accessPlan) addProblem(err error, keys ...string) {
	if err != nil {
		p.problems = append(p.problems, accessProblem(err.Error(), keys...))
	}
}

func (p *accessPlan) leave(name, text string) {
	p.unresolved = append(p.unresolved, spec.Change{Kind: spec.KindPrincipal, Name: name, Text: text, Unresolved: true})
}

// declared checks a file's principals, and returns them. roleRemains judges the roles that the file doesn't list.
func (p *accessPlan) declared(all map[string]declaration, roleRemains func(role string) bool) *spec.Access {
	wanted := newWantedAccess()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		before := len(p.problems)
		p.checkLists(all, name, roleRemains)
		if err := addDeclaration(wanted, all, name); len(p.problems) == before {
			p.addProblem(err, name)
		}
	}
	return wanted
}

// planAccess compares a file's access section with the policy.
func planAccess(f *clusterFile, r *spec.Reader, o spec.AccessOptions) (p accessPlan) {
	if !r.SeesPolicy {
		p.declared(f.Access, func(string) bool { return true })
		p.leave("access", "not compared, because "+lacksReview(r.Name))
		p.refusals = append(p.refusals, accessProblem(lacksSecure(r.Name).Error()))
		return p
	}
	prunes := o.Prunes(r.Policy)
	wanted := p.declared(f.Access, func(role string) bool { return r.Policy.Entry(role) != nil && !prunes(role) })
	if len(p.problems) == 0 {
		p.compare(f.Access, wanted, r.Policy, o)
		p.checkIntent(f, r.Policy)
	}
	return p
}

// checkIntent rejects changes that the broker would accept, but that can't be what the file's author wants.
func (p *accessPlan) checkIntent(f *clusterFile, before *access.Policy) {
	after, _ := before.Preview(&access.Alteration{Changes: p.changes}) // the broker reports the invalid changes
	p.checkNewRestrictions(after)
	for name, d := range f.Access {
		p.addProblem(cmp.Or(checkRoleLimits(d.Quota, roleLimitsFor(after, name)),
			d.Quota.checkUnlimited(defaultsFor(after, name))), name, "quota")
	}
	// The broker lets the admin socket remove the last administrator. Here, only access apply may do that.
	if !f.onlyAccess && len(spec.Administrators(before)) > 0 && len(spec.Administrators(after)) == 0 {
		p.addProblem(errors.New("the cluster would have no administrator: give roles: [admin] to a principal that is not disabled"))
	}
}

const pruneWithACLs = "use --prune with a file that has an acls key, such as acls: []"

// compare finds the changes, and the restrictions that stay because the options don't end them.
func (p *accessPlan) compare(all map[string]declaration, wanted *spec.Access, actual *access.Policy, o spec.AccessOptions) {
	p.changes = wanted.Changes(actual, o)
	p.checkNewACLs(all, wanted, actual)
	p.warnOfNewAdministrators(actual)
	p.leaveLockouts(all, wanted, actual, o)
	for _, acl := range wanted.KeptACLs(actual, o) {
		text := fmt.Sprintf("keeps the ACL %q, which the file doesn't list; to remove it, run %s, or ", access.ACLText(&acl), deleteACLCommand(acl))
		if wanted.AllDenies || !acl.Deny {
			p.leave(acl.Principal, text+"add --prune")
		} else { // a file without ACLs leaves the denies to other tools, so they are not differences
			p.warnings = append(p.warnings, accessProblem(acl.Principal+" "+text+pruneWithACLs))
		}
	}
	for _, k := range wanted.PrunedRoles(actual, o) {
		p.warnings = append(p.warnings, accessProblem(
			fmt.Sprintf("%s loses %s, so that role's denies will no longer apply to it", k.Principal, k.Role), k.Principal, "roles"))
	}
	for _, k := range wanted.KeptRoles(actual, o) {
		prune := "add --prune"
		if !wanted.AllDenies && !k.Allows {
			prune = pruneWithACLs
		}
		remedy := fmt.Sprintf("run pulsectl revoke %s --from %s, or %s", operate.ShellWord(k.Role), operate.ShellWord(k.Principal), prune)
		p.leave(k.Principal, "keeps "+k.Role+", because that role has a deny; to remove it, "+remedy)
		if k.Allows {
			p.refusals = append(p.refusals, accessProblem(fmt.Sprintf(
				"taking %s from %s would end a deny, and keeping it would leave its permissions: %s",
				k.Role, k.Principal, remedy), k.Principal, "roles"))
		}
	}
}

func deleteACLCommand(acl access.ACL) string {
	a := operate.ACLOf(acl)
	command := fmt.Sprintf("pulsectl access acl delete %s %s %s %s %s", a.Effect, operate.ShellWord(a.Principal), a.Operation, a.Resource,
		operate.ShellWord(a.Name))
	if a.Prefix {
		command += " --prefix"
	}
	if a.Host != access.Wildcard {
		command += " --host " + operate.ShellWord(a.Host)
	}
	return command
}

// warnOfNewAdministrators names the denies that the admin role will override. The file asks for that role,
// so this needs no flag.
func (p *accessPlan) warnOfNewAdministrators(actual *access.Policy) {
	for _, c := range p.changes {
		if c.Op != proto.AccessOpAssign || c.Role != access.RoleAdmin {
			continue
		}
		for _, acl := range actual.ACLsOf(&access.Identity{Name: c.Principal}) {
			if acl.Deny {
				p.warnings = append(p.warnings, accessProblem(fmt.Sprintf("%s gets the admin role, so the ACL %q will no longer apply to it",
					c.Principal, access.ACLText(&acl)), c.Principal, "roles"))
			}
		}
	}
}

// checkNewACLs rejects a new deny that matches nothing, unless the file says so. Such an allow is harmless.
func (p *accessPlan) checkNewACLs(all map[string]declaration, wanted *spec.Access, actual *access.Policy) {
	p.checked = map[access.ACL]bool{}
	for _, name := range slices.Sorted(maps.Keys(wanted.ACLs)) {
		for i, acl := range wanted.ACLs[name] {
			err := operate.CheckACLMatches(acl)
			p.checked[acl] = err != nil || all[name].ACLs[i].MatchesNothing
			switch {
			case err == nil, actual.HasACL(acl):
			case acl.Deny && !all[name].ACLs[i].MatchesNothing:
				p.addProblem(fmt.Errorf("%w; to keep a deny that has no effect, add matches_nothing: true", err), name, "acls", strconv.Itoa(i+1))
			default:
				p.warnings = append(p.warnings, accessProblem(err.Error(), name, "acls", strconv.Itoa(i+1)))
			}
		}
	}
}

// checkLists checks each of a principal's roles, grants and ACLs, so that an error has the item's line.
func (p *accessPlan) checkLists(all map[string]declaration, name string, roleRemains func(role string) bool) {
	d := all[name]
	for i, role := range d.Roles {
		role = principalOf(access.Role, role)
		if _, listed := all[role]; !listed && !access.BuiltIn(role) && !roleRemains(role) {
			p.addProblem(fmt.Errorf("%s is not in the file: correct the name, or add the role", role), name, "roles", strconv.Itoa(i+1))
		}
	}
	for i, grant := range d.Grants {
		if _, err := access.ParseGrant(grant); err != nil {
			p.addProblem(fmt.Errorf("grant %q: %w", grant, err), name, "grants", strconv.Itoa(i+1))
		}
	}
	for i, rule := range d.ACLs {
		_, err := parseACL(operate.ACL{Principal: name, ACLRule: rule.ACLRule})
		p.addProblem(err, name, "acls", strconv.Itoa(i+1))
	}
	p.addProblem(d.Quota.applyTo(new(proto.AccessQuota)), name, "quota")
}
