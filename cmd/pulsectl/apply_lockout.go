package main

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/spec"
	"github.com/pulsemq/pulsemq/cluster/access"
)

// leaveLockouts reports the principals that stay disabled, although the file doesn't disable them.
func (p *accessPlan) leaveLockouts(all map[string]declaration, wanted *spec.Access, actual *access.Policy, o spec.AccessOptions) {
	saysEnabled := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if d := all[name]; d.Disabled == nil || *d.Disabled {
			continue
		}
		principal := access.PrincipalOf(name)
		saysEnabled[principal] = true
		if access.NameProblem(principal) != "" { // such as a certificate's subject
			p.addProblem(fmt.Errorf("disabled has no effect under %s, which can have only acls", name), name)
		}
	}
	leave := func(name, reason, alternative string) {
		text := fmt.Sprintf("stays disabled, %s; to enable it, run pulsectl user enable %s, or %s", reason, operate.ShellWord(name), alternative)
		p.leave(name, text)
	}
	for _, name := range wanted.Lockouts(actual, o) {
		reason := "although the file doesn't disable it"
		if saysEnabled[name] {
			reason = "although the file has disabled: false"
		}
		leave(name, reason, "add --"+enableFlag)
	}
	// An entry in an ACL's spelling, such as User:shop, doesn't declare the principal, so not even the flag enables it.
	prunes := o.Prunes(actual)
	for _, e := range actual.Entries() {
		if e.Disabled && saysEnabled[e.Name] && wanted.Principals[e.Name] == nil && !prunes(e.Name) {
			leave(e.Name, "because disabled: false has no effect in the entry for its ACLs", "list "+e.Name+" and add --"+enableFlag)
		}
	}
}
