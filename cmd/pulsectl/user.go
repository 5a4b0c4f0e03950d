package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

func newUser(s *session) *cobra.Command {
	return parentCommand("user", "Manage users and their passwords",
		newUserCreate(s), newUserRotate(s),
		newPrincipalList(s, "user", access.User, "List the users"),
		newPrincipalChange(s, access.User, proto.AccessOpDropOldSecret,
			"Revoke the old password kept by rotate --keep-old"),
		newPrincipalChange(s, access.User, proto.AccessOpDisable,
			"Disable a user, cert:NAME or token:NAME, and close its connections"),
		newPrincipalChange(s, access.User, proto.AccessOpEnable, "Enable a disabled principal"),
		newPrincipalChange(s, access.User, proto.AccessOpDelete,
			"Delete a user and its grants, and close its connections"))
}

func newRole(s *session) *cobra.Command {
	return parentCommand("role", "Manage roles (named sets of permissions)",
		newPrincipalChange(s, access.Role, proto.AccessOpCreate,
			"Create a role (then use grant to add permissions and assign it)"),
		newPrincipalList(s, "role", access.Role, "List the roles"),
		newPrincipalChange(s, access.Role, proto.AccessOpDelete,
			"Delete a role and remove it from all principals"))
}

func newUserCreate(s *session) *cobra.Command {
	var secret newSecret
	var roles []string
	var administrator bool
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a user and print its password",
		Long: `Creates a user and prints the generated password. You cannot retrieve the password later,
because the broker stores only a hash.

The first user must be an administrator and must be created through the admin socket in
the data directory. After that, brokers require authentication unless security.login is
none or optional.`,
		Example: `  pulsectl --brokers unix:data/admin.sock user create ops --admin --save ops.secret
  pulsectl user create billing`,
		Args: oneArgument("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := os.Lstat(secret.save); err == nil {
				return usagef("--save %s: the file already exists and may contain another password; choose a new file",
					secret.save)
			}
			if administrator {
				roles = append(roles, access.RoleAdmin)
			}
			for i := range roles {
				roles[i] = principalOf(access.Role, roles[i])
			}
			return secret.give(cmd.Context(), s, args[0],
				func(ctx context.Context, a *pulsemq.Admin, user, secret string) error {
					first, err := a.CreateUser(ctx, user, secret, roles...)
					if first {
						fmt.Fprintln(s.err,
							"This is the first user. Authentication is now required, unless security.login is none or optional.")
					}
					return err
				})
		},
	}
	cmd.Flags().BoolVar(&administrator, "admin", false, "assign the admin role, which has all permissions")
	cmd.Flags().StringSliceVar(&roles, "role", nil, "assign this role (repeatable)")
	secret.flags(cmd)
	return cmd
}

func newUserRotate(s *session) *cobra.Command {
	var secret newSecret
	var keepOld string
	cmd := &cobra.Command{
		Use:     "rotate NAME",
		Short:   "Change a user's password",
		Example: "  pulsectl user rotate billing --keep-old 24h",
		Args:    oneArgument("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			keep, err := core.ParseDuration(keepOld)
			if err != nil {
				return usagef("--keep-old %q: %w", keepOld, err)
			}
			return secret.give(cmd.Context(), s, args[0],
				func(ctx context.Context, a *pulsemq.Admin, user, secret string) error {
					return a.RotateSecret(ctx, user, secret, keep)
				})
		},
	}
	cmd.Flags().StringVar(&keepOld, "keep-old", "0s",
		"how long the old password stays valid; connections that use it are then closed")
	secret.flags(cmd)
	return cmd
}

// newSecret specifies where a new secret comes from and where it is written.
type newSecret struct{ from, save string }

func (n *newSecret) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&n.from, "new-secret-file", "",
		"read the password (at least 20 characters) from this `file` instead of generating one")
	cmd.Flags().StringVar(&n.save, "save", "",
		"write the password to this `file`, readable only by you, instead of printing it")
	cmd.MarkFlagsMutuallyExclusive("new-secret-file", "save")
}

// give sets a secret and outputs it. Its file is first written under a temporary name, so a secret
// that cannot be saved is never set, and a rejected secret does not overwrite the old one.
func (n *newSecret) give(ctx context.Context, s *session, user string,
	set func(ctx context.Context, a *pulsemq.Admin, user, secret string) error) (err error) {
	user = strings.TrimPrefix(user, access.User)
	secret, draft := pulsemq.NewSecret(), ""
	if n.from != "" {
		secret, err = pulsemq.FromFile(n.from)(ctx)
	} else if n.save != "" {
		draft, err = writeSecret(n.save, secret)
	}
	if err == nil {
		err = s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error {
			return set(ctx, a, user, secret)
		})
	}
	switch {
	case err != nil:
		_ = os.Remove(draft)
	case n.save != "":
		err = os.Rename(draft, n.save)
	case n.from != "":
	case s.output == outputJSON:
		err = printJSON(s, map[string]string{"user": user, "secret": secret})
	default:
		_, err = fmt.Fprintln(s.out, secret)
	}
	return err
}

func writeSecret(beside, secret string) (name string, err error) {
	if info, err := os.Lstat(beside); err == nil && !info.Mode().IsRegular() {
		return "", usagef("--save %s: not a regular file", beside)
	}
	file, err := os.CreateTemp(filepath.Dir(beside), filepath.Base(beside)+".*")
	if err != nil {
		return "", err
	}
	defer file.Close()
	if _, err = fmt.Fprintln(file, secret); err == nil {
		err = file.Sync()
	}
	return file.Name(), err
}
