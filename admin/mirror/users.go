package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/admin/spec"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
)

// usersCopy is the progress of Options.Users. Only one goroutine uses it.
type usersCopy struct {
	// version is the newest that has been read, and source is its policy. Reading password verifiers is audited,
	// so they are read only after a change.
	version sourceVersion
	source  *access.Policy

	// confirmed is set once the destination is known to be this source's standby.
	confirmed bool
	// compared is set while source needs no other attempt, and result is then the outcome of the last one.
	compared bool
	result   error

	kept, copied []string // see spec.AccessPlan
}

var errUsersUndecided = errors.New("the source has users and permissions, which a failover needs; add --users to copy them and delete this cluster's others, or --users=false to manage them yourself")

// checkUsersChoice fails if the operator must say whether users are copied. Only a PulseMQ source exports them, and only
// to a client with credentials. Neither choice is a safe default, because a copy deletes the destination's own users.
func (m *Mirror) checkUsersChoice(ctx context.Context) error {
	if !m.options.UsersUndecided || !m.source.hasCredentials {
		return nil
	}
	_, err := m.readVersion(ctx, sourceVersion{})
	if errors.Is(err, errNotPulseMQ) {
		return nil
	}
	return cmp.Or(err, errUsersUndecided)
}

// followUsers copies the source's users after each change, until a topic is promoted. It also undoes changes at
// the destination, as often as the rounds check all topics.
func (m *Mirror) followUsers(ctx context.Context) {
	for n := 0; ; n++ {
		// The first rounds may still be setting up the topics that confirmStandby needs.
		starting := n < quietRounds && !m.users.confirmed
		err := m.updateUsers(ctx, starting || n%checkRounds == 0)
		if ctx.Err() != nil {
			return
		}
		m.mu.Lock()
		if m.usersErr = nil; err != nil {
			m.usersErr = fmt.Errorf("users and permissions may differ from the source's: %w", err)
		}
		m.mu.Unlock()
		if promoted, is := errors.AsType[promotedError](err); is {
			m.options.Log.Info("a topic has been promoted, so users and permissions are no longer copied", "topic", promoted.topic)
			return
		}
		if err != nil && !starting {
			m.warn("cannot copy all users and permissions; retrying", err)
		}
		core.Sleep(ctx, m.options.Interval)
	}
}

// copyUsersLast makes the users match just before a promotion, if they are copied.
func (m *Mirror) copyUsersLast(ctx context.Context) error {
	if !m.options.Users {
		return nil
	}
	err := m.updateUsers(ctx, true)
	if promoted, is := errors.AsType[promotedError](err); is {
		m.options.Log.Warn("a topic has been promoted, so users and permissions are no longer copied", "topic", promoted.topic)
	} else if err != nil {
		return fmt.Errorf("cannot copy all users and permissions: %w", err)
	} else {
		_, _ = m.updateRoutes(ctx, -1, nil) // it logs a failure, which a promotion doesn't make worse
	}
	return nil
}

// updateUsers copies the users if the source has changed, or if all is set. It changes nothing unless it has just
// heard from the source.
func (m *Mirror) updateUsers(ctx context.Context, all bool) error {
	if err := m.knownPromotion(); err != nil {
		return err
	}
	u := &m.users
	version, err := m.readVersion(ctx, u.version)
	if err != nil {
		return err
	}
	if u.source == nil || version.epoch != u.version.epoch {
		source, err := m.readUsers(ctx, version.broker, true)
		if err != nil {
			return fmt.Errorf("cannot read the source's users: %w", err)
		}
		u.source, u.compared = source, false
	}
	if u.version = version; all || !u.compared {
		u.result = m.copyUsers(ctx)
		u.compared = u.result == nil || lasting(u.result)
	}
	return u.result
}

// copyUsers makes the destination match the source's policy.
func (m *Mirror) copyUsers(ctx context.Context) error {
	u := &m.users
	if !u.confirmed {
		if err := m.confirmStandby(ctx); err != nil {
			return err
		}
	}
	c, err := m.usersComparison(ctx, u.source)
	if err != nil {
		return fmt.Errorf("cannot read the destination's users: %w", err)
	}
	c.Copied = u.copied
	plan, err := c.Plan(time.Now())
	if err == nil && !u.confirmed {
		err = checkNotEmpty(u.source, plan)
	}
	if err != nil {
		return permanent{err}
	}
	// The destination's users were read before this check, so the plan can't undo a change after a promotion.
	if u.confirmed = true; len(plan.Changes)+len(plan.Held) > 0 {
		if _, err := m.destinationTopics(ctx); err != nil {
			return err
		}
	}
	if !slices.Equal(plan.Kept, u.kept) && len(plan.Kept) > 0 {
		m.options.Log.Info("leaving the destination's own principals as they are, although they differ from the source's",
			"principals", strings.Join(plan.Kept, ", "))
	}
	u.kept = plan.Kept
	if err := m.applyUsers(ctx, plan); err != nil {
		// The changes may have taken effect anyway.
		u.copied = slices.Compact(slices.Sorted(slices.Values(slices.Concat(u.copied, plan.Copied))))
		return err
	}
	if u.copied = plan.Copied; len(plan.Withheld) > 0 {
		return permanent{fmt.Errorf("these roles were not assigned, because they belong to the destination and differ from the source's: %s; make each role the same in both clusters, or use another name in one",
			strings.Join(plan.Withheld, ", "))}
	}
	if len(plan.Held) > 0 {
		return permanent{fmt.Errorf("these administrators or their roles differ, and could be the destination's own: %s; name each with --keep-user, or delete it at the destination",
			strings.Join(plan.Held, ", "))}
	}
	return nil
}

// usersComparison reads the destination's users.
func (m *Mirror) usersComparison(ctx context.Context, source *access.Policy) (spec.AccessCopy, error) {
	here, err := within(ctx, m, m.admin.DescribeAccessWithVerifiers)
	if err != nil {
		return spec.AccessCopy{}, err
	}
	destination, err := spec.PolicyOf(here.Principals, here.ACLs)
	return spec.AccessCopy{From: source, To: destination, Keep: m.options.KeepUsers,
		Caller: access.Identity{Name: here.Caller, Groups: here.CallerGroups, Subject: here.CallerSubject}}, err
}

// applyUsers carries out a plan. If the destination rejects a change, that must not hold back a revocation.
func (m *Mirror) applyUsers(ctx context.Context, plan *spec.AccessPlan) error {
	err := m.alterAccess(ctx, plan.Changes)
	if !lasting(err) {
		return err
	}
	if failure := m.alterAccess(ctx, plan.Revocations()); failure != nil {
		return fmt.Errorf("the destination rejected the changes: %w", err)
	}
	return fmt.Errorf("only revocations were copied, because the destination rejected another change: %w", err)
}

func (m *Mirror) alterAccess(ctx context.Context, changes []pulsemq.AccessChange) error {
	for _, batch := range pulsemq.SplitAccessChanges(changes) {
		request, cancel := m.request(ctx)
		err := m.admin.AlterAccess(request, batch...)
		if cancel(); err != nil {
			return err
		}
		for i := range batch {
			name, _ := access.ChangedPrincipal(&batch[i])
			m.options.Log.Info("copied a change to users or permissions", "principal", name, "change", access.ChangeText(&batch[i]))
		}
	}
	return nil
}
