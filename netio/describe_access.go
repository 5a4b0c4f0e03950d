package netio

import (
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// aclPageBytes is the size at which a page of ACLs is full.
const aclPageBytes = 128 << 10

// DescribeAccess returns the page of a policy that a request selects, as far as the connection may see it.
func (c *Conn) DescribeAccess(policy *access.Policy, m *proto.DescribeAccessRequest) (*proto.DescribeAccessResponse, *proto.Error) {
	caller := c.Identity()
	response := &proto.DescribeAccessResponse{Caller: caller.Name, CallerGroups: caller.Groups,
		Complete: c.May(proto.ResourceCluster, "", proto.RightSecure)}
	if m.CallerOnly {
		return response, nil
	}
	entries := policy.Entries()
	if m.ForReview && m.WithACLs {
		response.Review = &proto.AccessReview{AllPrincipals: response.Complete || c.Permissions().MayReview()}
		if response.Review.AllPrincipals {
			response.Review.SignInMethods = uint8(c.SignIn())
		}
		if host := access.HostOf(c.Remote()); host.IsValid() {
			response.Review.CallerHost = host.String()
		}
	}
	reviewer := !response.Complete && response.Review != nil && response.Review.AllPrincipals
	if !response.Complete && !reviewer {
		entries = policy.Sources(caller)
	}
	response.Principals, response.More = access.Page(entries, m.After)
	if reviewer {
		for i := range response.Principals {
			clear(response.Principals[i].Secrets) // the page has its own copy
		}
	}
	if m.WithACLs && !response.More {
		c.addACLPage(policy, response, m.AfterACL)
	}
	if !m.WithVerifiers {
		return response, nil
	}
	if e := c.Allow(proto.ResourceCluster, "", proto.RightSecure); e != nil {
		return nil, e
	}
	if !m.WithACLs && policy.HasDenies() {
		return nil, proto.CodeInvalidRequest.Errorf(
			"this backup of users would omit the cluster's deny ACLs: use pulsectl or an SDK of release 0.5 or later")
	}
	for i := range response.Principals {
		p := &response.Principals[i]
		p.Secrets = policy.Entry(p.Name).Secrets
	}
	c.Audit(core.AuditAccess, core.AuditOK, "cluster", "read password verifiers")
	return response, nil
}

// addACLPage adds the next ACLs that the caller may see to a response. after is nil for the first page.
func (c *Conn) addACLPage(policy *access.Policy, response *proto.DescribeAccessResponse, after *access.ACL) {
	caller, acls := c.Identity(), policy.ACLs()
	if !c.May(proto.ResourceCluster, "", access.ListACLs) {
		acls = policy.ACLsOf(caller)
		response.OnlyOwnACLs = true
	}
	if after != nil {
		first, found := slices.BinarySearchFunc(acls, *after, access.CompareACLs)
		if found {
			first++
		}
		acls = acls[first:]
	}
	count := 0
	for room := aclPageBytes; room > 0 && count < len(acls); count++ {
		room -= (&proto.DescribeAccessResponse{ACLs: acls[count : count+1]}).Size()
	}
	response.ACLs, response.More, response.CallerSubject = acls[:count], count < len(acls), caller.Subject
}
