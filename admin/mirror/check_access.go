package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

const describeCluster = "Describe on the source's cluster"

// checkAccess compares ACLs, users and quotas.
func (c *check) checkAccess(ctx context.Context) {
	if c.source.isPulseMQ.Load() { // its ACLs would lack the roles
		c.checkStandbyUsers(ctx)
		return
	}
	acls, err := within(ctx, c.Mirror, c.source.acls)
	open := errors.Is(err, kerr.SecurityDisabled)
	if !open {
		c.failed(err, "acl", "", "list the source's ACLs", describeCluster)
		c.add(Warning, "acl", "", "Kafka doesn't reveal super.users or allow.everyone.if.no.acl.found. PulseMQ denies whatever is not allowed.",
			"Look for both in server.properties. Give super users the admin role, and add ACLs for the clients that have none.")
	}
	c.checkACLs(acls)

	here, err := within(ctx, c.Mirror, c.admin.DescribeAccessWithACLs)
	anonymous := err == nil && here.Caller == "anonymous"
	if err == nil && !here.Complete && !anonymous {
		err = pulsemq.ErrNotAllowed
	}
	principals := map[string]pulsemq.Principal{}
	if !c.failed(err, "user", "", "list the destination's users, ACLs and quotas", "secure on the destination") {
		for _, p := range here.Principals {
			principals[p.Name] = p
		}
		c.comparePolicies(acls, here, open, anonymous || c.needsNoLogin(here))
		c.checkUsers(ctx, acls, principals)
	}
	err = askSource(ctx, c.Mirror, kmsg.NewPtrDescribeClientQuotasRequest(), func(r *kmsg.DescribeClientQuotasResponse) int16 {
		for _, entry := range r.Entries {
			c.compareQuota(entry, principals)
		}
		return r.ErrorCode
	})
	c.failed(err, "quota", "", "list the source's quotas", "DescribeConfigs on the source's cluster")
}

// needsNoLogin reports whether the destination's settings let clients in without authentication.
func (c *check) needsNoLogin(here *pulsemq.Access) bool {
	s := c.here.settings
	hasUsers := slices.ContainsFunc(here.Principals, func(p pulsemq.Principal) bool { return strings.HasPrefix(p.Name, "user:") })
	return s["security.login"] == "none" || s["security.login"] == "optional" ||
		s["security.login"] == "auto" && !hasUsers && s["tls.client-ca-file"] == "auto" && s["oidc.issuer"] == "auto"
}

// checkACLs finds the ACLs whose copies would have another effect.
func (c *check) checkACLs(acls []sourceACL) {
	for _, a := range acls {
		switch name := access.ACLText(&a.ACL); {
		case a.problem != "":
			c.add(Critical, "acl", name, "PulseMQ can't store the ACL: "+a.problem, "Replace it at the source.")
		case a.Principal == "User:ANONYMOUS" && !a.Deny:
			c.add(Warning, "acl", name, "The allow has no effect here. Where authentication is not required, anonymous clients may use everything that no ACL denies.",
				"Give those clients a user, and require authentication.")
		case !strings.HasPrefix(a.Principal, "User:"):
			c.add(Warning, "acl", name, "The principal's type is not User, so the ACL may apply to other clients here, even if Kafka ignores it.",
				"Check who has that name, role or group here before you copy the ACLs.")
		case a.Resource == proto.ACLResourceDelegationToken || a.Resource == proto.ACLResourceUser || a.Operation == proto.ACLOperationTwoPhaseCommit:
			c.add(Warning, "acl", name, "PulseMQ has neither delegation tokens nor two-phase commit.", "Check that no application uses them.")
		case a.Host != "*":
			c.add(Warning, "acl", name, "The ACL depends on the client's address.", "Check that the destination sees the same address, also behind a proxy or NAT.")
		}
	}
}

// comparePolicies compares who may do what. A cluster is open if it doesn't check every client's permissions.
func (c *check) comparePolicies(acls []sourceACL, here *pulsemq.Access, sourceOpen, destinationOpen bool) {
	switch {
	case sourceOpen && !destinationOpen:
		c.add(Warning, "acl", "", "The source doesn't check permissions, but the destination does.", "Give each application a user and grants.")
	case !sourceOpen && destinationOpen:
		c.add(Critical, "acl", "", "The source checks permissions, but anybody could read the copies at the destination.",
			"Create an administrator and require authentication before you start the mirror.")
	}
	if len(acls) == 0 {
		return
	}
	plan := compareACLs(acls, here.ACLs)
	for _, name := range plan.Added {
		c.add(Warning, "acl", name, "The destination lacks the ACL.", "Run pulsectl mirror copy-acls.")
	}
	for _, name := range plan.OnlyHere {
		c.add(Warning, "acl", name, "Only the destination has the ACL.", "If it was revoked at the source, delete it here too.")
	}
}

// checkUsers finds the source's users that the destination doesn't know.
func (c *check) checkUsers(ctx context.Context, acls []sourceACL, here map[string]pulsemq.Principal) {
	scram := map[string]bool{}
	// An empty list asks for all users. So does a null list, but Kafka doesn't respond if it denies that request.
	all := &kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{}}
	err := askSource(ctx, c.Mirror, all, func(r *kmsg.DescribeUserSCRAMCredentialsResponse) int16 {
		for _, user := range r.Results {
			if scram[user.User] = true; len(here["user:"+user.User].Secrets) == 0 {
				c.add(Warning, "user", user.User, "The user has no password here, and Kafka doesn't export passwords.",
					"Set it with kafka-configs.sh or pulsectl user create.")
			}
		}
		return r.ErrorCode
	})
	c.failed(err, "user", "", "list the source's users", describeCluster)
	for _, a := range acls {
		switch name, isUser := strings.CutPrefix(a.Principal, "User:"); {
		case !isUser || name == "*" || name == "ANONYMOUS" || scram[name] || len(here["user:"+name].Secrets) > 0:
		case !strings.Contains(name, "="):
			c.add(Warning, "user", name, "The principal has ACLs, but no password here.",
				"Create the user. If it logs in with a token or a certificate, add its ACLs for Token:NAME or Cert:NAME.")
		case c.here.settings["tls.client-ca-file"] == "auto":
			c.add(Warning, "user", name, "The certificate has ACLs, but tls.client-ca-file is not set.", "Add its CA there, or to a listener.")
		}
	}
}

func (c *check) compareQuota(entry kmsg.DescribeClientQuotasResponseEntry, here map[string]pulsemq.Principal) {
	var parts []string
	principal, argument := access.Default, "--default"
	for _, e := range entry.Entity {
		if e.Name == nil {
			parts = append(parts, "default "+e.Type)
		} else {
			parts, principal, argument = append(parts, e.Type+" "+*e.Name), "user:"+*e.Name, "PRINCIPAL"
		}
	}
	slices.Sort(parts)
	for _, v := range entry.Values {
		warn := func(text, advice string) {
			c.add(Warning, "quota", strings.Join(parts, " with "), v.Key+"="+strconv.FormatFloat(v.Value, 'f', -1, 64)+": "+text, advice)
		}
		compare := func(flag string, ours uint64) {
			const rateMin = 1024
			if rate := max(v.Value, rateMin); float64(ours) != rate {
				warn("The mirror doesn't copy quotas.", fmt.Sprintf("Run pulsectl quota set %s --%s %.0f.", argument, flag, rate))
			}
		}
		switch {
		case len(entry.Entity) != 1 || entry.Entity[0].Type != "user":
			warn("PulseMQ has quotas only for principals.", "Give the application its own user, and set a quota on that.")
		case v.Key == "producer_byte_rate":
			compare("produce", here[principal].Quota.ProduceBytes)
		case v.Key == "consumer_byte_rate":
			compare("fetch", here[principal].Quota.FetchBytes)
		default:
			warn("PulseMQ has no such quota.", "Limit bytes, connections, topics or partitions with pulsectl quota set.")
		}
	}
}
