package kafka

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has the scenarios that write ACLs and quotas, and read them back.

// login returns an authenticated connection to node 1.
func (s *scenario) login(user string) conn {
	c := dial(s.T, s.cluster.sasl)
	c.ask(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
	must(s, firstError(c.ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00" + s.cluster.passwords[user])})))
	return c
}

func aclsReadBack(s *scenario) {
	const principal = "User:CN=*.shop, O=Müller"
	admin := s.login("admin")
	acls := []string{
		"TOPIC LITERAL * * DESCRIBE ALLOW",
		"TOPIC PREFIXED orders. 127.0.0.1 ALL ALLOW",
		"TOPIC LITERAL orders.eu 0:0:0:0:0:0:0:1 WRITE DENY",
		"TOPIC PREFIXED * * READ ALLOW", // this and the next are not wildcards
		"TOPIC LITERAL orders.* * READ ALLOW",
		"GROUP LITERAL orders.eu * READ ALLOW",
		"TRANSACTIONAL_ID PREFIXED tx/ * WRITE ALLOW",
		"CLUSTER LITERAL kafka-cluster * IDEMPOTENT_WRITE ALLOW",
	}
	create := func(acl string) error {
		var kind, pattern, name, host, operation, permission string
		_, err := fmt.Sscan(acl, &kind, &pattern, &name, &host, &operation, &permission)
		must(s, err)
		return firstError(admin.ask(s.request(`CreateACLs {"Version":2,"Creations":[{"Principal":%q,"ResourceType":%q,"ResourcePatternType":%q,
			"ResourceName":%q,"Host":%q,"Operation":%q,"PermissionType":%q}]}`, principal, kind, pattern, name, host, operation, permission)))
	}
	anyACL := fmt.Sprintf(`"Principal":%q,"ResourceType":"ANY","ResourcePatternType":"ANY","Operation":"ANY","PermissionType":"ANY"`, principal)
	expect := func(filter string, want ...string) {
		s.Helper()
		s.awaitList(func() (found []string) {
			m := admin.ask(s.request(`DescribeACLs {"Version":2,%s%s}`, anyACL, filter)).(*kmsg.DescribeACLsResponse)
			must(s, firstError(m))
			for _, r := range m.Resources {
				for _, a := range r.ACLs {
					found = append(found, fmt.Sprintf("%v %v %s %s %v %v", r.ResourceType, r.ResourcePatternType, r.ResourceName,
						a.Host, a.Operation, a.PermissionType))
				}
			}
			return found
		}, want...)
	}
	for _, acl := range append(acls, acls[0]) {
		must(s, create(acl))
	}
	if create("TOPIC MATCH orders * READ ALLOW") == nil {
		s.Error("an ACL with the pattern type MATCH was created")
	}
	expect("", acls...)
	expect(`,"ResourceType":"TOPIC","ResourcePatternType":"MATCH","ResourceName":"orders.eu"`, acls[:3]...)
	expect(`,"ResourceName":"*"`, acls[0], acls[3])
	expect(`,"Operation":"ALL"`, acls[1])
	expect(`,"Host":"127.0.0.1"`, acls[1])
	expect(`,"PermissionType":"DENY"`, acls[2])
	must(s, firstError(admin.ask(s.request(`DeleteACLs {"Version":2,"Filters":[{%s,"ResourceType":"TOPIC"}]}`, anyACL))))
	expect("", acls[5:]...)
}

func quotasReadBack(s *scenario) {
	admin := s.login("admin")
	alter := func(validateOnly bool, user, ops string) error {
		return firstError(admin.ask(s.request(`AlterClientQuotas {"Version":1,"ValidateOnly":%t,
			"Entries":[{"Entity":[{"Type":"user","Name":%s}],"Ops":[%s]}]}`, validateOnly, user, ops)))
	}
	expect := func(match string, want ...string) {
		s.Helper()
		s.awaitList(func() (found []string) {
			m := admin.ask(s.request(`DescribeClientQuotas {"Version":1,"Strict":true,"Components":[{"EntityType":"user","MatchType":%s}]}`, match))
			must(s, firstError(m))
			for _, e := range m.(*kmsg.DescribeClientQuotasResponse).Entries {
				user := "null"
				if e.Entity[0].Name != nil {
					user = *e.Entity[0].Name
				}
				for _, v := range e.Values {
					found = append(found, fmt.Sprintf("%s %s=%.0f", user, v.Key, v.Value))
				}
			}
			return found
		}, want...)
	}
	const shop, remove = `"shop@example.com"`, `{"Key":"producer_byte_rate","Remove":true}`
	quotas := []string{"null producer_byte_rate=1099511627776",
		"shop@example.com producer_byte_rate=1024", "shop@example.com consumer_byte_rate=4294967297"}
	must(s, alter(false, "null", `{"Key":"producer_byte_rate","Value":1099511627776}`))
	must(s, alter(false, shop, `{"Key":"producer_byte_rate","Value":1024},{"Key":"consumer_byte_rate","Value":4294967297}`))
	must(s, alter(true, shop, `{"Key":"consumer_byte_rate","Value":2048}`))
	for _, value := range []string{"0", "-1", "2048.5"} {
		if err := alter(false, shop, `{"Key":"consumer_byte_rate","Value":`+value+`}`); !errors.Is(err, kerr.InvalidRequest) {
			s.Errorf("a rate of %s: got %v, want INVALID_REQUEST", value, err)
		}
	}
	expect(`"ANY"`, quotas...)
	expect(`"DEFAULT"`, quotas[0])
	expect(`"EXACT","Match":`+shop, quotas[1:]...)
	expect(`"EXACT","Match":"<default>"`)
	for _, user := range []string{"null", shop, `"nobody"`} {
		must(s, alter(false, user, remove))
	}
	expect(`"ANY"`, quotas[2])
}
