package operate

import (
	"cmp"
	"net/netip"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// ACL is an ACL as pulsectl, access files and the HTTP API spell it.
type ACL struct {
	Principal string `json:"principal" doc:"In Kafka's spelling, such as User:shop, User:* or User:CN=shop,O=Example."`
	ACLRule
}

// ACLRule is an ACL without its principal.
type ACLRule struct {
	Effect    string `json:"effect" yaml:"effect" enum:"allow,deny" doc:"A deny overrides grants and other ACLs."`
	Operation string `json:"operation" yaml:"operation" doc:"Kafka's operation, such as read, write, describe_configs or all."`
	Resource  string `json:"resource" yaml:"resource" doc:"Kafka's resource type, such as topic, group, transactional_id or cluster."`
	Name      string `json:"name,omitempty" yaml:"name" doc:"The resource's name, or * for any. Optional for the cluster."`
	Prefix    bool   `json:"prefix,omitempty" yaml:"prefix,omitempty" doc:"True if name is a prefix."`
	Host      string `json:"host,omitempty" yaml:"host" doc:"The client's IP address, or a CIDR range. The default is *, which matches any."`
}

// ACLOf spells out an ACL.
func ACLOf(a proto.AccessACL) ACL {
	effect := "allow"
	if a.Deny {
		effect = "deny"
	}
	return ACL{a.Principal, ACLRule{effect, a.Operation.String(), a.Resource.String(), a.Name, a.Prefix, a.Host}}
}

// Parse is the inverse of ACLOf. It doesn't validate the principal, the name or the host.
func (a ACL) Parse() (acl proto.AccessACL, err error) {
	acl = proto.AccessACL{Principal: a.Principal, Host: cmp.Or(a.Host, "*"), Name: a.Name, Prefix: a.Prefix,
		Deny: strings.EqualFold(a.Effect, "deny")}
	if !acl.Deny && !strings.EqualFold(a.Effect, "allow") {
		return acl, Inputf("unknown effect %.40q: must be allow or deny", a.Effect)
	}
	acl.Operation, err = parseACLWord("operation", a.Operation, proto.ACLOperationAll)
	if err != nil {
		return acl, err
	}
	acl.Resource, err = parseACLWord("resource type", a.Resource, proto.ACLResourceTopic)
	if acl.Resource == proto.ACLResourceCluster {
		acl.Name = cmp.Or(acl.Name, "kafka-cluster")
	}
	return acl, err
}

// CheckACLMatches rejects common mistakes that make an ACL match nothing, so that a deny would leave
// its topics open. The broker stores such ACLs, as Kafka does.
func CheckACLMatches(acl proto.AccessACL) error {
	address, _, _ := strings.Cut(acl.Host, "/")
	if _, err := netip.ParseAddr(address); err != nil && acl.Host != "*" {
		return Inputf("the host %.100q matches no client: use an IP address, a CIDR range or *", acl.Host)
	}
	if acl.Resource == proto.ACLResourceTopic && strings.Contains(acl.Name, "*") && (acl.Prefix || acl.Name != "*") {
		return Inputf("%.100q matches no topic: use a literal * for all topics, or a prefix ACL without the *", acl.Name)
	}
	return nil
}

type aclEnum interface {
	~uint8
	Valid() bool
	String() string
}

var withoutSeparators = strings.NewReplacer("_", "", "-", "")

// parseACLWord finds a value by name. It also accepts Kafka's spellings, such as DescribeConfigs.
func parseACLWord[E aclEnum](kind, word string, first E) (E, error) {
	var names []string
	for value := first; value.Valid(); value++ {
		if strings.EqualFold(withoutSeparators.Replace(word), withoutSeparators.Replace(value.String())) {
			return value, nil
		}
		names = append(names, value.String())
	}
	return 0, Inputf("unknown %s %.40q: must be one of %s", kind, word, strings.Join(names, ", "))
}
