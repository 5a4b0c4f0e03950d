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
	defer s.outage.setMuted(false)
	for deadline := time.Now().Add(s.timeout); ; {
		client, r, err := s.connectAndDescribe(ctx, (*pulsemq.Admin).DescribeAccessForReview)
		if !errors.Is(err, pulsemq.ErrNotLeader) || time.Now().After(deadline) {
			return client, r, err
		}
		s.outage.mute() // each attempt would report the same unreachable nodes
		if !pause(ctx, lookEvery) {
			return nil, r, ctx.Err()
		}
	}
}

// connectForExport prefers a node whose metadata is current. An export from another one is still useful during an
// outage, so it only gets a warning.
func (s *session) connectForExport(ctx context.Context) (*pulsemq.Client, accessReview, error) {
	client, r, err := s.connectForReview(ctx)
	if !errors.Is(err, pulsemq.ErrNotLeader) {
		return client, r, err
	}
	fmt.Fprintln(s.err, "warning: the export may lack recent changes:", s.formatError(err))
	return s.connectAndDescribe(ctx, (*pulsemq.Admin).DescribeAccessWithACLs)
}

// connectAndDescribe returns an open client, unless it fails.
func (s *session) connectAndDescribe(ctx context.Context,
	describe func(*pulsemq.Admin, context.Context) (*pulsemq.Access, error)) (_ *pulsemq.Client, r accessReview, _ error) {
	client, err := s.connect(ctx)
	if err != nil {
		return nil, r, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	r.Access, err = describe(client.Admin(), ctx)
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
