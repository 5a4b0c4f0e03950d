package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// usersName is separate from the manifest, so that it can be encrypted or removed by itself.
const (
	usersName   = "users.json"
	usersFormat = 1
	// usersFormatACLs marks a file that has ACLs, so that older releases don't restore it without them.
	usersFormatACLs = 2
)

// ErrNoUsers means that a backup was made without users.
var ErrNoUsers = errors.New("has no users")

// usersFile holds users, roles, grants, ACLs and quotas.
type usersFile struct {
	Format int       `json:"format"`
	Time   time.Time `json:"time"`
	// Cluster is the ID of the cluster that the users are from. It is empty in older files.
	Cluster string `json:"cluster,omitempty"`
	// Principals is a DESCRIBE_ACCESS response with password verifiers and ACLs.
	Principals []byte `json:"principals"`
	CRC        uint32 `json:"crc32"`
}

// UsersSummary is what a backup or a restore has done with users, roles and other principals.
type UsersSummary struct {
	Time       time.Time `json:"time"`           // of the backup
	Principals int       `json:"principals"`     // in the backup
	Copied     int       `json:"copied"`         // by this run
	Kept       []string  `json:"kept,omitempty"` // existed already, and were not changed

	ACLs int `json:"acls,omitempty"` // backed up, verified or restored by this run
	// SkippedACLs are the allow ACLs that were not restored, because their principals are in Kept.
	SkippedACLs []string `json:"skipped_acls,omitempty"`
	// Differing lists the principals that still differ from the backup after a restore, except the caller.
	Differing []string `json:"differing,omitempty"`
}

// BackUpUsers replaces the backup's users, roles, grants, ACLs and quotas with the cluster's.
func (j *Job) BackUpUsers(ctx context.Context) (UsersSummary, error) {
	all, err := within(ctx, j, j.Client.Admin().DescribeAccessWithVerifiers)
	if err != nil {
		return UsersSummary{}, err
	}
	principals := slices.DeleteFunc(all.Principals,
		func(p pulsemq.Principal) bool { return access.BuiltIn(p.Name) })
	if err := j.files().MkdirAll(j.Dir); err != nil {
		return UsersSummary{}, err
	}
	locked, err := j.files().Lock(j.Dir)
	if err != nil {
		return UsersSummary{}, err
	}
	defer locked.Close()
	encoded := (&proto.DescribeAccessResponse{Principals: principals, ACLs: all.ACLs}).AppendTo(nil)
	file := usersFile{usersFormat, time.Now().UTC(), j.Client.ClusterID(), encoded, crc32.ChecksumIEEE(encoded)}
	if len(all.ACLs) > 0 {
		file.Format = usersFormatACLs
	}
	_, err = replaceJSON(j.files(), j.Dir, usersName, file)
	return UsersSummary{Time: file.Time, Principals: len(principals), Copied: len(principals), ACLs: len(all.ACLs)}, err
}

// HasOtherUsers reports whether the backup has users that are not known to be from the job's cluster.
func (j *Job) HasOtherUsers() (bool, error) {
	text, err := readFile(j.files(), filepath.Join(j.Dir, usersName))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	var file usersFile
	return json.Unmarshal(text, &file) != nil || file.Cluster != j.Client.ClusterID(), err
}

// VerifyUsers checks the backup's users. It needs no client.
func (j *Job) VerifyUsers(context.Context) (UsersSummary, error) {
	_, s, err := j.readUsers()
	return s, err
}

func (j *Job) readUsers() (_ *proto.DescribeAccessResponse, s UsersSummary, _ error) {
	name := filepath.Join(j.Dir, usersName)
	text, err := readFile(j.files(), name)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("the backup in %s %w", j.Dir, ErrNoUsers)
	}
	if err != nil {
		return nil, s, err
	}
	var file usersFile
	var stored proto.DescribeAccessResponse
	switch err := json.Unmarshal(text, &file); {
	case file.Format > usersFormatACLs:
		return nil, s, fmt.Errorf("%s uses format %d, but this release supports up to %d; use a newer pulsectl",
			name, file.Format, usersFormatACLs)
	case err != nil, crc32.ChecksumIEEE(file.Principals) != file.CRC,
		stored.Decode(file.Principals) != nil:
		return nil, s, fmt.Errorf("%s is corrupt", name)
	}
	return &stored, UsersSummary{Time: file.Time, Principals: len(stored.Principals), ACLs: len(stored.ACLs)}, nil
}

// RestoreUsers creates the backup's principals and ACLs that the cluster lacks. A principal that
// exists gets only its missing denies.
func (j *Job) RestoreUsers(ctx context.Context) (UsersSummary, error) {
	stored, s, err := j.readUsers()
	if err != nil {
		return s, err
	}
	existing, err := j.existingUsers(ctx)
	if err != nil {
		return s, err
	}
	exists := map[string]bool{}
	for _, p := range existing.Principals {
		exists[p.Name] = true
	}
	principals := slices.DeleteFunc(slices.Clone(stored.Principals), func(p pulsemq.Principal) bool {
		if exists[p.Name] {
			s.Kept = append(s.Kept, p.Name)
		}
		return exists[p.Name]
	})
	// ACLs come first, so that no user exists without its denies, and a second run completes the first.
	acls, skipped := planACLs(stored.ACLs, existing.ACLs, s.Kept)
	s.ACLs, s.SkippedACLs = len(acls), skipped
	batches := append(pulsemq.SplitAccessChanges(acls), planUsers(principals, time.Now())...)
	for _, changes := range batches {
		if err := j.alterAccess(ctx, changes); err != nil {
			return s, fmt.Errorf("not all users were restored (run the restore again): %w", err)
		}
	}
	s.Copied, s.Differing = len(principals), differing(stored, existing)
	return s, nil
}

// existingUsers returns all of the cluster's principals, with their password verifiers.
func (j *Job) existingUsers(ctx context.Context) (*pulsemq.Access, error) {
	caller, err := within(ctx, j, j.Client.Admin().DescribeAccess)
	if err != nil {
		return nil, err
	}
	if !caller.Complete {
		return nil, pulsemq.ErrNotAllowed.Errorf(
			"%s does not have the secure permission on the cluster: authenticate as an administrator, or connect through admin.sock",
			caller.Caller)
	}
	return within(ctx, j, j.Client.Admin().DescribeAccessWithVerifiers)
}

func (j *Job) alterAccess(ctx context.Context, changes []pulsemq.AccessChange) error {
	_, err := within(ctx, j, func(ctx context.Context) (any, error) {
		return nil, j.Client.Admin().AlterAccess(ctx, changes...)
	})
	return err
}

// planACLs returns the changes that add the missing ACLs, denies first. It skips the allows of the
// principals in kept, which is sorted, because they may have been deleted on purpose.
func planACLs(stored, existing []pulsemq.ACL, kept []string) (changes []pulsemq.AccessChange, skipped []string) {
	var allows []pulsemq.AccessChange
	for _, acl := range stored {
		_, exists := slices.BinarySearchFunc(existing, acl, access.CompareACLs)
		_, isKept := slices.BinarySearch(kept, access.PrincipalOf(acl.Principal))
		switch c := (pulsemq.AccessChange{Op: proto.AccessOpAddACL, ACL: &acl}); {
		case exists:
		case acl.Deny:
			changes = append(changes, c)
		case isKept:
			skipped = append(skipped, access.ACLText(&acl))
		default:
			allows = append(allows, c)
		}
	}
	return append(changes, allows...), skipped
}

// planUsers returns the requests that create principals. Roles come before their members, and
// administrators before other users, because the first user must be one. A principal is split
// between requests only if it doesn't fit into one.
func planUsers(principals []pulsemq.Principal, now time.Time) (batches [][]pulsemq.AccessChange) {
	rank := func(p pulsemq.Principal) int {
		switch {
		case access.Kind(p.Name) == access.Role:
			return 0
		case !p.Disabled && slices.Contains(p.Roles, access.RoleAdmin):
			return 1
		}
		return 2
	}
	slices.SortStableFunc(principals, func(a, b pulsemq.Principal) int { return rank(a) - rank(b) })
	for i := range principals {
		for changes := range slices.Chunk(creation(&principals[i], now), access.ChangesMax) {
			if last := len(batches) - 1; last >= 0 && len(batches[last])+len(changes) <= access.ChangesMax {
				batches[last] = append(batches[last], changes...)
			} else {
				batches = append(batches, changes)
			}
		}
	}
	return batches
}

// creation returns the changes that create a principal.
func creation(p *pulsemq.Principal, now time.Time) (changes []pulsemq.AccessChange) {
	add := func(c pulsemq.AccessChange) {
		c.Principal = p.Name
		changes = append(changes, c)
	}
	if access.MustBeCreated(p.Name) {
		add(pulsemq.AccessChange{Op: proto.AccessOpCreate})
	}
	if p.Disabled {
		add(pulsemq.AccessChange{Op: proto.AccessOpDisable})
	}
	if len(p.Secrets) > 0 {
		// During a rotation, the old password stays valid until its original deadline.
		var keepOldMs uint64
		if nowMs := uint64(now.UnixMilli()); len(p.Secrets) > 1 && p.Secrets[1].ExpiresMs > nowMs {
			keepOldMs = p.Secrets[1].ExpiresMs - nowMs
			add(pulsemq.AccessChange{Op: proto.AccessOpSetSecret, Secret: &p.Secrets[1]})
		}
		add(pulsemq.AccessChange{Op: proto.AccessOpSetSecret, Secret: &p.Secrets[0], KeepOldMs: keepOldMs})
	}
	if p.Quota != (pulsemq.Quota{}) {
		add(pulsemq.AccessChange{Op: proto.AccessOpSetQuota, Quota: &p.Quota})
	}
	for _, role := range p.Roles {
		add(pulsemq.AccessChange{Op: proto.AccessOpAssign, Role: role})
	}
	for i := range p.Grants {
		add(pulsemq.AccessChange{Op: proto.AccessOpGrant, Grant: &p.Grants[i]})
	}
	return changes
}
