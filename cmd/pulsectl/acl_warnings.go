package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// warnBeyondDeny lists the cron schedules and dead-letter topics that a new deny on topics may not cover.
func (s *session) warnBeyondDeny(ctx context.Context, deny *access.ACL) {
	ctx, cancel := context.WithTimeout(ctx, scheduleSearchTime)
	defer cancel()
	unreadable := func(topic string) bool {
		return access.ACLAffects(deny, proto.ResourceTopic, topic, proto.RightConsume)
	}
	err := s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error {
		const outcome = "keeps running if it predates feature level 10, or if an anonymous client set it before any deny existed"
		if err := s.warnOfSchedulesIn(ctx, a, deny.Principal, outcome, func(topic string) bool {
			return access.ACLAffects(deny, proto.ResourceTopic, topic, proto.RightProduce)
		}); err != nil {
			return err
		}
		targets, err := operate.DeadLetterTopics(ctx, a)
		for _, d := range targets {
			if !unreadable(d.Topic) && slices.ContainsFunc(d.Sources, unreadable) {
				fmt.Fprintf(s.err, "warning: failed jobs of a denied topic are copied to %s; to see who can read them: pulsectl access who consume %[1]s\n",
					d.Topic)
			}
		}
		return err
	})
	if err != nil {
		fmt.Fprintf(s.err, "warning: the ACL was created, but the search for cron schedules and dead-letter topics that it doesn't cover failed: %v\n", err)
	}
}

// warnIfDenied lists the ACLs that override new grants on exact names.
// The grants have been made by then, so it ignores errors.
func (s *session) warnIfDenied(ctx context.Context, a *pulsemq.Admin, changes []proto.AccessChange) {
	grants := slices.DeleteFunc(slices.Clone(changes),
		func(c proto.AccessChange) bool { return c.Op != proto.AccessOpGrant || c.Grant.Prefix })
	if len(grants) == 0 {
		return
	}
	reported, err := a.DescribeAccessWithACLs(ctx)
	if err != nil {
		return
	}
	p, err := access.NewPolicy(reported.Principals)
	if err != nil {
		return
	}
	p = p.WithACLs(slices.DeleteFunc(reported.ACLs, func(acl access.ACL) bool { return !acl.Deny }))
	for _, c := range grants {
		for _, deny := range p.ACLsOf(&access.Identity{Name: c.Principal}) {
			if access.ACLAffects(&deny, c.Grant.Resource, c.Grant.Name, c.Grant.Right) {
				fmt.Fprintf(s.err, "warning: an ACL overrides a grant to %s: %s\n", c.Principal, access.ACLText(&deny))
			}
		}
	}
}

// warnIfStillAllowed lists the grants and ACLs that still give the access that changes have removed.
func (s *session) warnIfStillAllowed(ctx context.Context, changes []proto.AccessChange) {
	if !slices.ContainsFunc(changes, access.RemovesAccess) {
		return
	}
	p, err := s.wholePolicy(ctx)
	if err != nil {
		fmt.Fprintf(s.err, "warning: the change was made, but the search for other rules that give the same access failed: %v\n", err)
		return
	}
	for _, c := range changes {
		principal, _ := access.ChangedPrincipal(&c)
		for _, rule := range p.StillAllowing(c) {
			fmt.Fprintf(s.err, "warning: %s still has access through another rule: %s\n", principal, rule)
		}
	}
}
