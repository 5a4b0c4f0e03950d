package main

import (
	"context"
	"fmt"

	"github.com/pulsemq/pulsemq/admin/spec"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
)

// accessReview is what a broker reports about its policy and the caller.
type accessReview struct {
	*pulsemq.Access
	policy *access.Policy
	caller spec.Caller
}

// connectForReview returns an open client and the cluster's policy, unless it fails.
func (s *session) connectForReview(ctx context.Context) (_ *pulsemq.Client, r accessReview, _ error) {
	client, err := s.connect(ctx)
	if err != nil {
		return nil, r, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	r.Access, err = client.Admin().DescribeAccessForReview(ctx)
	if err == nil {
		r.policy, err = spec.PolicyOf(r.Principals, r.ACLs)
	}
	if err == nil {
		r.caller, err = spec.CallerOf(r.Access)
	}
	if err != nil {
		client.Close()
		return nil, r, err
	}
	return client, r, nil
}

// complete reports whether the policy has all principals and ACLs.
func (r accessReview) complete() bool { return r.Complete || r.Review != nil && r.Review.AllPrincipals }

func (r accessReview) lacksReview() error {
	if r.Review == nil {
		return fmt.Errorf("%s lacks the secure permission on the cluster", r.Caller)
	}
	return fmt.Errorf("%s lacks the secure permission on the cluster, or the read-only ACLs describe and describe_configs on it", r.Caller)
}
