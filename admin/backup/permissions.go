package backup

import (
	"context"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// checkSeesAll returns an error unless the broker's lists are complete. They omit the topics and groups that the
// caller may not see.
func (j *Job) checkSeesAll(ctx context.Context) error {
	reported, err := within(ctx, j, j.Client.Admin().DescribeAccessForReview)
	if err != nil {
		return err
	}
	permissions, err := permissionsOf(reported)
	if err != nil {
		return err
	}
	const remedy = "run pulsectl grant role:viewer --to %[1]s, and make sure that no ACL denies it"
	if !permissions.On(proto.ResourceGroup, "").Has(proto.RightSee) {
		return pulsemq.ErrNotAllowed.Errorf("%s may not see every group, so the backup could omit some: "+remedy, reported.Caller)
	}
	if len(j.Topics) == 0 && !permissions.On(proto.ResourceTopic, "").Has(proto.RightSee) {
		return pulsemq.ErrNotAllowed.Errorf("%s may not see every topic, so the backup could omit some: name the topics to back up, or "+remedy,
			reported.Caller)
	}
	return nil
}

func usesAdminSocket(reported *pulsemq.Access) bool { return access.Kind(reported.Caller) == "local:" }

// permissionsOf returns the permissions of the caller that a broker has described.
func permissionsOf(reported *pulsemq.Access) (*access.Permissions, error) {
	if usesAdminSocket(reported) {
		return access.Everything, nil
	}
	policy, err := access.NewPolicy(reported.Principals)
	if err != nil {
		return nil, err
	}
	policy = policy.WithACLs(reported.ACLs)
	caller := &access.Identity{Name: reported.Caller, Groups: reported.CallerGroups, Subject: reported.CallerSubject}
	if reported.Review != nil {
		caller.Host = access.HostOf(reported.Review.CallerHost)
	}
	if caller.Name == access.Anonymous {
		return policy.AnonymousPermissions(caller), nil
	}
	return policy.Permissions(caller), nil
}

// ClusterHasUsers reports whether the cluster has any principals or ACLs for BackUpUsers to copy.
func (j *Job) ClusterHasUsers(ctx context.Context) (bool, error) {
	reported, err := within(ctx, j, j.Client.Admin().DescribeAccessForReview)
	if err != nil {
		return false, err
	}
	// A caller that has authenticated is a user. An anonymous one sees only the denies that apply to it.
	isUser := reported.Caller != access.Anonymous && !usesAdminSocket(reported)
	return isUser || len(reported.ACLs) > 0 ||
		slices.ContainsFunc(reported.Principals, func(p pulsemq.Principal) bool { return !access.BuiltIn(p.Name) }), nil
}

// MissingDenies counts the backup's deny ACLs that the cluster lacks, or that the caller may not list. It returns
// ErrNoUsers if the backup has no users.
func (j *Job) MissingDenies(ctx context.Context) (missing int, _ error) {
	stored, _, err := j.readUsers()
	if err != nil {
		return 0, err
	}
	existing, err := within(ctx, j, j.Client.Admin().DescribeAccessWithACLs)
	if err != nil {
		return 0, err
	}
	changes, _ := planACLs(stored.ACLs, existing.ACLs, nil)
	for _, c := range changes {
		if c.ACL.Deny {
			missing++
		}
	}
	return missing, nil
}
