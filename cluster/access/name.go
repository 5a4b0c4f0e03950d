package access

import (
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Name prefixes for the kinds of principals. Kinds are distinct: a certificate for "billing" is not
// the user billing.
const (
	User  = "user:"
	Cert  = "cert:"
	Token = "token:"
	Group = "group:"
	Role  = "role:"
)

// nameBytesMax bounds the names of users and roles.
const nameBytesMax = 128

// Kind returns the prefix of a principal's name, including the colon, or "" if it has none.
func Kind(principal string) string { return principal[:strings.IndexByte(principal, ':')+1] }

// NameProblem returns the reason why a principal name is invalid, or "". It does not echo the name,
// which could be a misplaced password.
func NameProblem(principal string) string {
	kind := Kind(principal)
	name := principal[len(kind):]
	switch {
	case principal == Default:
	case strings.HasPrefix(name, proto.SecretPrefix):
		return "a name must not start with " + proto.SecretPrefix +
			", because that prefix is reserved for generated passwords"
	case kind == User || kind == Role:
		if name == "" || len(name) > nameBytesMax || strings.ContainsFunc(name, notInName) {
			return fmt.Sprintf("a user or role name must be 1 to %d characters from A-Z a-z 0-9 . _ - @",
				nameBytesMax)
		}
	case kind == Cert || kind == Token || kind == Group: // external names
		if core.GroupNameProblem(name) != "" {
			return fmt.Sprintf("the name must be 1 to %d bytes of UTF-8 without control characters",
				core.GroupNameBytesMax)
		}
	default:
		return "a principal must be user:NAME, cert:NAME, token:NAME, group:NAME or role:NAME"
	}
	return ""
}

func notInName(c rune) bool {
	return !(c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' ||
		strings.ContainsRune("._-@", c))
}

// HasMembers reports whether a principal is a role or a group.
func HasMembers(principal string) bool { return Kind(principal) == Role || Kind(principal) == Group }

// canAuthenticate reports whether a connection can authenticate as a principal of this kind.
func canAuthenticate(kind string) bool { return kind == User || kind == Cert || kind == Token }
