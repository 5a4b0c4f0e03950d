package access

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// ChangesMax limits the number of changes in one Alteration.
	ChangesMax = 1_000
	// SecretsMax is how many passwords a user can have at once.
	SecretsMax = 2

	principalsMax = 10_000
	grantsMax     = 1_000 // per principal
	rolesMax      = 32    // per principal
	// policyBytesMax limits the policy's size, so that most of a metadata snapshot is left for
	// topics.
	policyBytesMax = 5 << 20

	keepOldMsMax = 366 * 24 * 3600 * 1000

	// QuotaBytesMin and QuotaBytesMax bound a quota in bytes per second.
	QuotaBytesMin = 1 << 10
	QuotaBytesMax = 1 << 40
)

// Alteration is a set of changes applied atomically, with their author and time.
type Alteration struct {
	By      string
	AtMs    uint64
	Key     Key // random; the first alteration's key becomes the cluster's
	Changes []proto.AccessChange
	// SignIn has the methods that the receiving node accepts. An administrator must still be able to sign in
	// with one of them. It is 0 for the admin socket, which is exempt.
	SignIn SignIn

	MetadataEpoch uint64 // the epoch that the client has seen; not stored
	Exact         bool   // the changes imply no others (see Expand); not stored
	InBatch       bool   // it is part of a batch, which limits bytes instead of ChangesMax; not stored
}

// Level returns the feature level that is needed to store the alteration.
func (a *Alteration) Level() core.Level {
	if a.SignIn != 0 {
		return core.LevelIntegrity
	}
	level := core.LevelCluster
	for _, c := range a.Changes {
		if setsQuota(c.Op) && HasMembers(c.Principal) { // release 0.7 would reject the change
			level = max(level, core.LevelProgress)
		}
		if changesACL(&c) || c.ACL != nil || SetsRate(c.Op) {
			level = max(level, core.LevelOperations)
		}
		if c.Op == proto.AccessOpSetTransactionQuota || c.Quota != nil && c.Quota.TransactionalIDs != 0 {
			level = max(level, core.LevelJobs)
		}
		if c.Grant != nil && c.Grant.Resource == proto.ResourceTransaction {
			level = max(level, core.LevelTransactions)
		}
		newVerifier := c.Op == proto.AccessOpSetVerifier || c.Verifier != nil ||
			c.Secret != nil && len(c.Secret.Verifiers) > 0
		newQuota := c.Principal == Default ||
			c.Quota != nil && c.Quota.Topics|c.Quota.Partitions|c.Quota.Groups != 0
		if newVerifier || newQuota {
			level = max(level, core.LevelSafeguards)
		}
	}
	return level
}

// tooMany reports whether n changes exceed the alteration's limit.
func (a *Alteration) tooMany(n int) bool { return n > ChangesMax && !a.InBatch }

func changesACL(c *proto.AccessChange) bool {
	return c.Op == proto.AccessOpAddACL || c.Op == proto.AccessOpRemoveACL
}

// ChangedPrincipal returns the principal that a change is about, and whether it is valid. An invalid
// name must not be logged, because it could be a misplaced password.
func ChangedPrincipal(c *proto.AccessChange) (name string, valid bool) {
	if changesACL(c) && c.ACL != nil {
		return PrincipalOf(c.ACL.Principal), ACLProblem(c.ACL) == ""
	}
	return c.Principal, NameProblem(c.Principal) == ""
}

var invalid = proto.CodeInvalidRequest.Errorf

// Apply returns the policy after all changes, or an error if any of them is invalid.
func (p *Policy) Apply(a *Alteration) (*Policy, *proto.Error) {
	if n := len(a.Changes); n == 0 || a.tooMany(n) {
		return nil, invalid("the request has %d changes, but must have 1 to %d", n, ChangesMax)
	}
	d := p.newDraft(a)
	if p == Empty {
		d.key = a.Key
	}
	for i := range a.Changes {
		if err := d.apply(&a.Changes[i]); err != nil {
			return nil, err
		}
	}
	d.finish(p)
	switch {
	case len(d.entries) > principalsMax+len(builtIn) || d.bytes > policyBytesMax:
		return nil, invalid("this change would result in %d principals using %d bytes, but the limits are %d principals and %d bytes: use roles and prefix grants",
			len(d.entries)-len(builtIn), d.bytes, principalsMax, policyBytesMax)
	case d.Bytes() > policyBytesMax:
		return nil, invalid("after this change, users, grants and ACLs would use %d bytes, but the limit is %d: use prefixes, or delete unused ACLs",
			d.Bytes(), policyBytesMax)
	case d.hadUser && !p.hadUser && !d.HasAdministrator():
		return nil, invalid("creating the first user turns authentication on, so that user must be an administrator (pulsectl user create NAME --admin)")
	case a.SignIn != 0 && slices.ContainsFunc(a.Changes, affectsAccess) && !d.Manageable(a.SignIn):
		return nil, ErrLockout
	}
	next := d.Policy
	return &next, nil
}

// draft is a policy being changed. It shares each entry with the previous policy until the entry is
// copied for editing. Copied entries are left out of Policy.bytes until the edits are done.
type draft struct {
	Policy
	alteration *Alteration
	copied     map[*Entry]bool
	wanted     map[ACL]bool // the ACLs to add (true) and to remove (false)

	// These indexes keep a deletion from scanning the whole draft.
	newAllows map[string][]ACL    // by principal, since its last deletion
	deleted   map[string]bool     // the principals whose stored allows are already in wanted
	holders   map[string][]string // the principals that have had each role; nil until a role is deleted
}

func (p *Policy) newDraft(a *Alteration) *draft {
	d := &draft{Policy: *p, alteration: a, copied: make(map[*Entry]bool), wanted: make(map[ACL]bool),
		newAllows: make(map[string][]ACL), deleted: make(map[string]bool)}
	d.entries = slices.Clone(p.entries)
	return d
}

// finish completes a draft of p after its last change.
func (d *draft) finish(p *Policy) {
	for e := range d.copied {
		if isEmpty(e) {
			d.remove(e)
		} else {
			d.bytes += size(e)
		}
	}
	d.acls = p.acls.with(d.wanted)
}

// MustBeCreated reports whether a principal is a user or a role, which must be created before use.
// A grant to a misspelled user or role is therefore rejected.
func MustBeCreated(name string) bool { return Kind(name) == User || Kind(name) == Role }

func isEmpty(e *Entry) bool {
	return !MustBeCreated(e.Name) && !e.Disabled && len(e.Roles)+len(e.Grants) == 0 &&
		e.Quota == proto.AccessQuota{}
}

// edit returns a principal's entry, copied so that it is safe to modify.
func (d *draft) edit(name string) *Entry {
	i, found := d.find(name)
	if !found {
		d.entries = slices.Insert(d.entries, i, &Entry{Name: name})
	} else if e := *d.entries[i]; !d.copied[d.entries[i]] {
		d.bytes -= size(&e)
		e.Roles, e.Grants = slices.Clone(e.Roles), slices.Clone(e.Grants)
		d.entries[i] = &e
	}
	d.copied[d.entries[i]] = true
	return d.entries[i]
}

// remove deletes an entry that edit returned.
func (d *draft) remove(e *Entry) {
	i, _ := d.find(e.Name)
	d.entries = slices.Delete(d.entries, i, i+1)
	delete(d.copied, e)
}

// allowed runs the checks that are common to all changes.
func (d *draft) allowed(c *proto.AccessChange) *proto.Error {
	name := c.Principal
	if problem := NameProblem(name); problem != "" {
		return proto.CodeInvalidName.Errorf("%s", problem)
	}
	exists, create := d.Entry(name) != nil, c.Op == proto.AccessOpCreate
	switch {
	case !c.Op.Valid():
		return invalid("unknown operation %d", uint8(c.Op))
	case BuiltIn(name):
		return invalid("%s is built in and cannot be changed; create another role", name)
	case name == Default:
		if !setsQuota(c.Op) && c.Op != proto.AccessOpDelete {
			return invalid("%s is the name of the default quota, not a principal: you can only set or delete that quota", Default)
		}
	case create && !MustBeCreated(name):
		return invalid("%s does not need to be created: grant it a permission directly", name)
	case create && exists:
		return invalid("%s already exists; nothing was changed", name)
	case c.Op == proto.AccessOpDelete && len(d.acls.of(name)) > 0:
	case !create && !exists && (MustBeCreated(name) || c.Op == proto.AccessOpDelete):
		return invalid("%s does not exist", name)
	case !canAuthenticate(Kind(name)) && c.Op == proto.AccessOpDisable:
		return invalid("%v applies to users, certificates and tokens, not to %s", c.Op, name)
	}
	return nil
}

func (d *draft) apply(c *proto.AccessChange) *proto.Error {
	if changesACL(c) {
		return d.changeACL(c)
	}
	if err := d.allowed(c); err != nil {
		return err
	}
	e := d.edit(c.Principal)
	switch c.Op {
	case proto.AccessOpCreate:
		d.hadUser = d.hadUser || Kind(e.Name) == User
	case proto.AccessOpDelete:
		d.remove(e)
		d.removeAllows(e.Name)
		if Kind(e.Name) == Role {
			d.unassignAll(e.Name)
		}
	case proto.AccessOpDisable, proto.AccessOpEnable:
		e.Disabled = c.Op == proto.AccessOpDisable
	case proto.AccessOpSetSecret:
		return d.setSecret(e, c)
	case proto.AccessOpSetVerifier:
		return d.setVerifier(e, c.Verifier)
	case proto.AccessOpDropOldSecret:
		e.Secrets = e.Secrets[:min(1, len(e.Secrets))]
	case proto.AccessOpGrant, proto.AccessOpRevoke:
		return d.changeGrant(e, c)
	case proto.AccessOpAssign, proto.AccessOpUnassign:
		return d.changeRole(e, c)
	case proto.AccessOpSetQuota, proto.AccessOpSetTransactionQuota, proto.AccessOpSetProduceQuota,
		proto.AccessOpSetFetchQuota:
		return setQuota(e, c.Op, c.Quota)
	}
	return nil
}

func (d *draft) changeACL(c *proto.AccessChange) *proto.Error {
	if c.ACL == nil || c.Principal != "" {
		return invalid("%v requires the acl field and an empty principal field", c.Op)
	}
	if problem := ACLProblem(c.ACL); problem != "" {
		return invalid("%s", problem)
	}
	d.wanted[*c.ACL] = c.Op == proto.AccessOpAddACL
	if principal := PrincipalOf(c.ACL.Principal); c.Op == proto.AccessOpAddACL && !c.ACL.Deny {
		d.newAllows[principal] = append(d.newAllows[principal], *c.ACL)
	}
	return nil
}

// removeAllows keeps a later principal with the same name from inheriting a deleted one's access.
func (d *draft) removeAllows(principal string) {
	for _, a := range d.newAllows[principal] {
		d.wanted[a] = false
	}
	delete(d.newAllows, principal)
	if d.deleted[principal] {
		return
	}
	d.deleted[principal] = true
	for _, a := range sortedACLs(d.acls.of(principal)) {
		if !a.Deny {
			d.wanted[a] = false
		}
	}
}

func (d *draft) unassignAll(role string) {
	if d.holders == nil {
		d.holders = make(map[string][]string)
		for _, e := range d.entries {
			for _, held := range e.Roles {
				d.holders[held] = append(d.holders[held], e.Name)
			}
		}
	}
	for _, name := range d.holders[role] {
		if e := d.Entry(name); e != nil && slices.Contains(e.Roles, role) {
			e = d.edit(name)
			e.Roles = slices.DeleteFunc(e.Roles, func(held string) bool { return held == role })
		}
	}
	delete(d.holders, role)
}

func (d *draft) changeGrant(e *Entry, c *proto.AccessChange) *proto.Error {
	if c.Grant == nil {
		return invalid("%v requires the grant field", c.Op)
	}
	g := *c.Grant
	if problem := GrantProblem(&g); problem != "" {
		return invalid("%s", problem)
	}
	i := IndexOfGrant(e.Grants, &g)
	switch {
	case c.Op == proto.AccessOpRevoke && i < 0:
		// There is no such grant to revoke. Reporting success would suggest that the permission is
		// gone, but the principal may still have it through a role, for example.
		return invalid("%s has no direct grant of %s; to see where a permission comes from, run pulsectl access explain",
			e.Name, GrantText(&g))
	case c.Op == proto.AccessOpRevoke:
		e.Grants = slices.Delete(e.Grants, i, i+1)
	case i >= 0:
	case len(e.Grants) == grantsMax:
		return invalid("%s has reached the limit of %d grants: use prefix grants or roles", e.Name,
			grantsMax)
	default:
		g.GrantedBy, g.GrantedMs = d.alteration.By, d.alteration.AtMs
		e.Grants = append(e.Grants, g)
	}
	return nil
}

func (d *draft) changeRole(e *Entry, c *proto.AccessChange) *proto.Error {
	i, has := slices.BinarySearch(e.Roles, c.Role)
	switch {
	case Kind(c.Role) != Role || NameProblem(c.Role) != "":
		return invalid("%v requires the role field, in the form role:NAME", c.Op)
	case d.Entry(c.Role) == nil:
		return invalid("%s does not exist", c.Role)
	case Kind(e.Name) == Role:
		return invalid("a role cannot be assigned to another role")
	case c.Op == proto.AccessOpUnassign && !has:
		return invalid("%s does not have %s", e.Name, c.Role)
	case c.Op == proto.AccessOpUnassign:
		e.Roles = slices.Delete(e.Roles, i, i+1)
	case has:
	case len(e.Roles) == rolesMax:
		return invalid("%s has reached the limit of %d roles", e.Name, rolesMax)
	default:
		e.Roles = slices.Insert(e.Roles, i, c.Role)
		if d.holders != nil {
			d.holders[c.Role] = append(d.holders[c.Role], e.Name)
		}
	}
	return nil
}

// SetsRate reports whether an operation sets one of a quota's byte rates.
func SetsRate(op proto.AccessOp) bool {
	return op == proto.AccessOpSetProduceQuota || op == proto.AccessOpSetFetchQuota
}

func setsQuota(op proto.AccessOp) bool {
	return op == proto.AccessOpSetQuota || op == proto.AccessOpSetTransactionQuota || SetsRate(op)
}

func setQuota(e *Entry, op proto.AccessOp, q *proto.AccessQuota) *proto.Error {
	if q == nil {
		return invalid("%v requires the quota field", op)
	}
	if op == proto.AccessOpSetTransactionQuota {
		e.Quota.TransactionalIDs = q.TransactionalIDs
		return nil
	}
	for _, rate := range []uint64{q.ProduceBytes, q.FetchBytes} {
		if rate != 0 && (rate < QuotaBytesMin || rate > QuotaBytesMax) {
			return invalid("invalid quota of %d bytes per second: must be 1KiB to 1TiB", rate)
		}
	}
	switch op {
	case proto.AccessOpSetProduceQuota:
		e.Quota.ProduceBytes = q.ProduceBytes
	case proto.AccessOpSetFetchQuota:
		e.Quota.FetchBytes = q.FetchBytes
	default:
		ids := cmp.Or(q.TransactionalIDs, e.Quota.TransactionalIDs) // clients of release 0.3 always send 0
		e.Quota = *q
		e.Quota.TransactionalIDs = ids
	}
	return nil
}
