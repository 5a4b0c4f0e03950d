package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/admin/spec"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// afterAllPrincipals sorts after the name of every principal.
const afterAllPrincipals = "~"

var errOpenSource = permanent{errors.New("the source doesn't authenticate the mirror; give it --from-user or other credentials")}

// sourceVersion identifies a state of the source's metadata, and a broker that has it.
type sourceVersion struct {
	clusterID string
	epoch     uint64
	broker    int32
}

// describeSource sends one of the requests that describe the cluster to a broker of the source.
func (m *Mirror) describeSource(ctx context.Context, broker int32, request, response proto.Message) error {
	ctx, cancel := m.request(ctx)
	defer cancel()
	return m.source.export(ctx, broker, request, response)
}

// readVersion finds a broker whose metadata is not older than last. It asks the broker of last first. A broker that
// has lost contact with its cluster refuses the request.
func (m *Mirror) readVersion(ctx context.Context, last sourceVersion) (sourceVersion, error) {
	listed, err := within(ctx, m, func(ctx context.Context) (*kmsg.MetadataResponse, error) {
		return (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, m.source.client)
	})
	if err != nil {
		return last, m.source.explain(err)
	}
	brokers := listed.Brokers
	if i := slices.IndexFunc(brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == last.broker }); i > 0 {
		brokers[0], brokers[i] = brokers[i], brokers[0]
	}
	err = errors.New("the source lists no broker")
	for _, b := range brokers {
		var response proto.MetadataResponse
		if err = m.describeSource(ctx, b.NodeID, &proto.MetadataRequest{Selection: proto.TopicSelectionNames}, &response); err != nil {
			continue
		}
		version := sourceVersion{response.ClusterID, response.MetadataEpoch, b.NodeID}
		if err = version.follows(last); err == nil {
			return version, nil
		}
	}
	return last, err
}

// follows returns an error unless v is the same as an earlier version, or a later one of the same cluster.
func (v sourceVersion) follows(earlier sourceVersion) error {
	switch {
	case earlier.clusterID != "" && v.clusterID != earlier.clusterID:
		return permanent{fmt.Errorf("the source's cluster ID has changed from %s to %s, so it was rebuilt or --from names another cluster",
			earlier.clusterID, v.clusterID)}
	case v.epoch < earlier.epoch:
		return errors.New("the source's metadata is older than what has been copied")
	}
	return nil
}

// readUsers returns the source's whole policy. The source audits a request for password verifiers.
func (m *Mirror) readUsers(ctx context.Context, broker int32, withVerifiers bool) (*access.Policy, error) {
	var own proto.DescribeAccessResponse
	if err := m.describeSource(ctx, broker, &proto.DescribeAccessRequest{After: afterAllPrincipals}, &own); err != nil {
		return nil, err
	}
	if own.Caller == access.Anonymous {
		return nil, errOpenSource
	}
	var principals []access.Entry
	var acls []access.ACL
	for request := (proto.DescribeAccessRequest{WithVerifiers: withVerifiers, WithACLs: true}); ; {
		var page proto.DescribeAccessResponse
		if err := m.describeSource(ctx, broker, &request, &page); err != nil {
			return nil, err
		}
		principals, acls = append(principals, page.Principals...), append(acls, page.ACLs...)
		switch {
		case !page.Complete || page.OnlyOwnACLs || page.More && len(page.Principals)+len(page.ACLs) == 0:
			return nil, proto.CodeNotAllowed.Errorf("the source lists only some of its principals and ACLs to %s", page.Caller)
		case !page.More:
			return spec.PolicyOf(principals, acls)
		case len(page.ACLs) > 0:
			request.After, request.AfterACL = afterAllPrincipals, &acls[len(acls)-1]
		default:
			request.After = principals[len(principals)-1].Name
		}
	}
}
