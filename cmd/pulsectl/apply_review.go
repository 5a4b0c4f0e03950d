package main

import (
	"context"
	"errors"
	"fmt"
	"time"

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

// connectForReview connects to a node whose metadata is current, and returns that node's review. Each attempt has a new
// client, because one that has met an outdated node could send its later requests there.
func (s *session) connectForReview(ctx context.Context) (*pulsemq.Client, accessReview, error) {
	for deadline := time.Now().Add(s.timeout); ; {
		client, err := s.connect(ctx)
		if err != nil {
			return nil, accessReview{}, err
		}
		r, err := s.reviewAccess(ctx, client.Admin())
		if err == nil {
			return client, r, nil
		}
		client.Close()
		if !errors.Is(err, pulsemq.ErrNotLeader) || time.Now().After(deadline) || !pause(ctx, lookEvery) {
			return nil, r, err
		}
	}
}

func (s *session) reviewAccess(ctx context.Context, a *pulsemq.Admin) (r accessReview, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	if r.Access, err = a.DescribeAccessForReview(ctx); err != nil {
		return r, err
	}
	if r.policy, err = spec.PolicyOf(r.Principals, r.ACLs); err != nil {
		return r, err
	}
	r.caller, err = spec.CallerOf(r.Access)
	return r, err
}

// complete reports whether the policy has all principals and ACLs.
func (r accessReview) complete() bool { return r.Complete || r.Review != nil && r.Review.AllPrincipals }

// mayHaveDenies assumes that an anonymous caller is on a cluster without authentication, where it sees every deny that applies.
func (r accessReview) mayHaveDenies() bool {
	return r.policy.HasDenies() || r.OnlyOwnACLs && r.Caller != access.Anonymous
}

func (r accessReview) lacksReview() error {
	if r.Review == nil {
		return fmt.Errorf("%s lacks the secure permission on the cluster", r.Caller)
	}
	return fmt.Errorf("%s lacks the secure permission on the cluster, or the read-only ACLs describe and describe_configs on it", r.Caller)
}
