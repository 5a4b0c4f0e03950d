package access

import (
	"bytes"
	"crypto/sha256"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

const (
	// ChangesMax bounds the changes of one Alteration.
	ChangesMax = 1_000
	// SecretsMax is how many secrets of a user are valid at one time.
	SecretsMax = 2

	principalsMax = 10_000
	grantsMax     = 1_000 // of one principal
	rolesMax      = 32    // of one principal
	// policyBytesMax leaves most of a state file to the topics.
	policyBytesMax = 5 << 20

	keepOldMsMax  = 366 * 24 * 3600 * 1000
	quotaBytesMin = 1 << 10
	quotaBytesMax = 1 << 40
)

// Alteration is changes that are made together, with who asked for them and when.
type Alteration struct {
	By      string
	AtMs    uint64
	Key     Key // random; that of the first alteration becomes the cluster's
	Changes []proto.AccessChange
}

var invalid = proto.CodeInvalidRequest.Errorf

// Apply returns the policy after all changes, or says why one of them cannot be made.
func (p *Policy) Apply(a *Alteration) (*Policy, *proto.Error) {
	if n := len(a.Changes); n == 0 || n > ChangesMax {
		return nil, invalid("%d changes; 1 to %d are allowed", n, ChangesMax)
	}
	d := draft{Policy: *p, alteration: a, copied: make(map[*Entry]bool)}
	d.entries = slices.Clone(p.entries)
	if p == Empty {
		d.key = a.Key
	}
	for i := range a.Changes {
		if err := d.apply(&a.Changes[i]); err != nil {
			return nil, err
		}
	}
	for e := range d.copied {
		if saysNothing(e) {
			d.remove(e)
		} else {
			d.bytes += size(e)
		}
	}
	switch {
	case len(d.entries) > principalsMax+len(builtIn) || d.bytes > policyBytesMax:
		return nil, invalid("%d principals in %d bytes; allowed are %d in %d: use roles and prefixes",
			len(d.entries)-len(builtIn), d.bytes, principalsMax, policyBytesMax)
	case d.hadUser && !p.hadUser && !d.HasAdministrator():
		return nil, invalid("the first user turns logins on, so it has to be an administrator (pulsectl user create NAME --admin)")
	}
	next := d.Policy
	return &next, nil
}

// draft is a policy while it is changed. Entries are shared with the one before until they are
// copied; bytes does not count the copies.
type draft struct {
	Policy
	alteration *Alteration
	copied     map[*Entry]bool
}

// MustBeCreated says whether a principal exists only when it was created. A misspelt name of that
// kind is refused instead of being given rights.
func MustBeCreated(name string) bool { return Kind(name) == User || Kind(name) == Role }

func saysNothing(e *Entry) bool {
	return !MustBeCreated(e.Name) && !e.Disabled && len(e.Roles)+len(e.Grants) == 0 &&
		e.Quota == proto.AccessQuota{}
}

// edit returns the entry of a principal so that it may be changed.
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

// remove takes out what edit has returned.
func (d *draft) remove(e *Entry) {
	i, _ := d.find(e.Name)
	d.entries = slices.Delete(d.entries, i, i+1)
	delete(d.copied, e)
}

// allowed checks what all changes have in common.
func (d *draft) allowed(c *proto.AccessChange) *proto.Error {
	name := c.Principal
	if problem := NameProblem(name); problem != "" {
		return proto.CodeInvalidName.Errorf("%s", problem)
	}
	exists, create := d.Entry(name) != nil, c.Op == proto.AccessOpCreate
	switch {
	case !c.Op.Valid():
		return invalid("op %d is not known", uint8(c.Op))
	case BuiltIn(name):
		return invalid("%s is built in and cannot be changed; create another role", name)
	case create && !MustBeCreated(name):
		return invalid("%s needs no creating: grant it something", name)
	case create && exists:
		return invalid("%s exists; nothing was changed", name)
	case !create && !exists && (MustBeCreated(name) || c.Op == proto.AccessOpDelete):
		return invalid("there is no %s", name)
	case !logsIn(Kind(name)) && (c.Op == proto.AccessOpDisable || c.Op == proto.AccessOpSetQuota):
		return invalid("%v is for users, certificates and tokens, not for %s", c.Op, name)
	}
	return nil
}

func (d *draft) apply(c *proto.AccessChange) *proto.Error {
	if err := d.allowed(c); err != nil {
		return err
	}
	e := d.edit(c.Principal)
	switch c.Op {
	case proto.AccessOpCreate:
		d.hadUser = d.hadUser || Kind(e.Name) == User
	case proto.AccessOpDelete:
		d.remove(e)
		if Kind(e.Name) == Role {
			d.unassignAll(e.Name)
		}
	case proto.AccessOpDisable, proto.AccessOpEnable:
		e.Disabled = c.Op == proto.AccessOpDisable
	case proto.AccessOpSetSecret:
		return d.setSecret(e, c)
	case proto.AccessOpDropOldSecret:
		e.Secrets = e.Secrets[:min(1, len(e.Secrets))]
	case proto.AccessOpGrant, proto.AccessOpRevoke:
		return d.changeGrant(e, c)
	case proto.AccessOpAssign, proto.AccessOpUnassign:
		return d.changeRole(e, c)
	case proto.AccessOpSetQuota:
		return setQuota(e, c.Quota)
	}
	return nil
}

func (d *draft) unassignAll(role string) {
	for _, e := range d.entries {
		if i := slices.Index(e.Roles, role); i >= 0 {
			e = d.edit(e.Name)
			e.Roles = slices.Delete(e.Roles, i, i+1)
		}
	}
}

func (d *draft) setSecret(e *Entry, c *proto.AccessChange) *proto.Error {
	s, now := c.Secret, d.alteration.AtMs
	switch {
	case Kind(e.Name) != User:
		return invalid("only users have secrets, not %s", e.Name)
	case s == nil || len(s.Salt) != proto.ScramSaltBytes || len(s.StoredKey) != sha256.Size ||
		len(s.ServerKey) != sha256.Size:
		return invalid("a secret is a salt of %d bytes and two keys of %d", proto.ScramSaltBytes,
			sha256.Size)
	case c.KeepOldMs > keepOldMsMax:
		return invalid("the old secret is to be kept for %d ms; allowed is a year", c.KeepOldMs)
	}
	secrets := []proto.AccessSecret{{Salt: bytes.Clone(s.Salt), CreatedMs: now,
		StoredKey: bytes.Clone(s.StoredKey), ServerKey: bytes.Clone(s.ServerKey)}}
	if c.KeepOldMs > 0 && len(e.Secrets) > 0 {
		old := e.Secrets[0]
		if !bytes.Equal(old.Salt, s.Salt) {
			return invalid("two secrets of %s need the same salt, which DESCRIBE_ACCESS tells",
				e.Name)
		}
		old.ExpiresMs = now + c.KeepOldMs
		secrets = append(secrets, old)
	}
	e.Secrets = secrets
	return nil
}

func (d *draft) changeGrant(e *Entry, c *proto.AccessChange) *proto.Error {
	if c.Grant == nil {
		return invalid("%v needs the field grant", c.Op)
	}
	g := *c.Grant
	if problem := GrantProblem(&g); problem != "" {
		return invalid("%s", problem)
	}
	i := IndexOfGrant(e.Grants, &g)
	switch {
	case c.Op == proto.AccessOpRevoke && i < 0:
		// To succeed here would let somebody believe that a right is gone.
		return invalid("%s has no grant of %s; pulsectl access explain says where a right comes from",
			e.Name, GrantText(&g))
	case c.Op == proto.AccessOpRevoke:
		e.Grants = slices.Delete(e.Grants, i, i+1)
	case i >= 0:
	case len(e.Grants) == grantsMax:
		return invalid("%s has %d grants, as many as allowed: use prefixes or roles", e.Name,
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
		return invalid("%v needs the field role, as role:NAME", c.Op)
	case d.Entry(c.Role) == nil:
		return invalid("there is no %s", c.Role)
	case Kind(e.Name) == Role:
		return invalid("a role has grants and no roles")
	case c.Op == proto.AccessOpUnassign && !has:
		return invalid("%s does not have %s", e.Name, c.Role)
	case c.Op == proto.AccessOpUnassign:
		e.Roles = slices.Delete(e.Roles, i, i+1)
	case has:
	case len(e.Roles) == rolesMax:
		return invalid("%s has %d roles, as many as allowed", e.Name, rolesMax)
	default:
		e.Roles = slices.Insert(e.Roles, i, c.Role)
	}
	return nil
}

func setQuota(e *Entry, q *proto.AccessQuota) *proto.Error {
	if q == nil {
		return invalid("set_quota needs the field quota")
	}
	for _, rate := range []uint64{q.ProduceBytes, q.FetchBytes} {
		if rate != 0 && (rate < quotaBytesMin || rate > quotaBytesMax) {
			return invalid("a quota of %d bytes a second; allowed are 1KiB to 1TiB", rate)
		}
	}
	e.Quota = *q
	return nil
}
