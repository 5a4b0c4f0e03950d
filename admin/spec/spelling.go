package spec

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
)

// An ACL can name a client in several ways. User:CN=app,O=Example applies to the certificate cert:app if it has
// that subject, and a deny for User:app also applies to cert:app and token:app.

// identityOf returns the client that a principal stands for. For a subject, the name is the usual one. A broker can
// also take a certificate's name from its DNS name or URI, and then any certificate could have any subject.
func identityOf(principal string) access.Identity {
	subject, isUser := strings.CutPrefix(principal, access.User)
	if !isUser || !strings.Contains(subject, "=") {
		return access.Identity{Name: principal}
	}
	return access.Identity{Name: access.Cert + commonName(subject), Subject: subject}
}

// commonName returns the first CN of a distinguished name, or "".
func commonName(subject string) string {
	var attribute []byte
	for i := 0; i <= len(subject); i++ {
		switch {
		case i == len(subject) || subject[i] == ',' || subject[i] == '+':
			if name, found := strings.CutPrefix(string(attribute), "CN="); found {
				return name
			}
			attribute = attribute[:0]
		case subject[i] == '\\' && i+1 < len(subject):
			i++
			fallthrough
		default:
			attribute = append(attribute, subject[i])
		}
	}
	return ""
}

// namesOf returns the principals to which an ACL can apply by name.
func namesOf(acl access.ACL) []string {
	name := access.PrincipalOf(acl.Principal)
	if id := identityOf(name); id.Subject != "" {
		return []string{name, id.Name}
	}
	if user, isUser := strings.CutPrefix(name, access.User); isUser && acl.Deny && user != access.Wildcard {
		return []string{name, access.Cert + user, access.Token + user}
	}
	return []string{name}
}

// ignoresACL reports whether an ACL may belong to an ignored principal. An ignored certificate could have any
// subject that is not wanted, so the denies for those stay too.
func (a Access) ignoresACL(acl access.ACL, o AccessOptions) bool {
	name := access.PrincipalOf(acl.Principal)
	if a.lists(acl.Principal) { // the file manages it, whoever else it applies to
		return o.ignores(name)
	}
	id := identityOf(name)
	unknown := id.Subject != "" && a.Principals[id.Name] == nil
	isCert := func(pattern string) bool { return access.Kind(access.PrincipalOf(pattern)) == access.Cert }
	return slices.ContainsFunc(namesOf(acl), o.ignores) || acl.Deny && unknown && slices.ContainsFunc(o.Ignore, isCert)
}
