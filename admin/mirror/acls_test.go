package mirror

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
)

func readACL(principal, topic string, pattern kmsg.ACLResourcePatternType, permission kmsg.ACLPermissionType) sourceACL {
	return aclsOf([]kmsg.DescribeACLsResponseResource{{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: topic,
		ResourcePatternType: pattern, ACLs: []kmsg.DescribeACLsResponseResourceACL{
			{Principal: principal, Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: permission}}}})[0]
}

func TestOnlyAnInvalidDenyStopsTheCopyOfACLs(t *testing.T) {
	valid := func(topic string) sourceACL {
		return readACL("User:shop", topic, kmsg.ACLResourcePatternTypePrefixed, kmsg.ACLPermissionTypeAllow)
	}
	for _, permission := range []kmsg.ACLPermissionType{kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny} {
		c := compareACLs([]sourceACL{valid("new"), valid("both"), readACL("User:shop", "n.*", kmsg.ACLResourcePatternTypeUnknown, permission)},
			[]access.ACL{valid("both").ACL, valid("revoked").ACL})
		if fmt.Sprint(len(c.missing), c.Present, len(c.Skipped), len(c.OnlyHere)) != "1 1 1 1" ||
			(c.unsafe != nil) != (permission == kmsg.ACLPermissionTypeDeny) {
			t.Errorf("with an invalid %v, got %+v, want one ACL of each kind and an error only for a deny", permission, c)
		}
	}
}

func TestGrantsAreNotCopiedAsACLs(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	for i, want := range []string{"cannot confirm", "--users-only"} {
		if _, err := newMirror(source, destination, Options{}).CopyACLs(source.ctx, true); !strings.Contains(errorText(err), want) {
			t.Errorf("with %d topics, got %v, want an error with %q", i, err, want)
		}
		source.create(fmt.Sprint("t", i), 1)
	}
}
