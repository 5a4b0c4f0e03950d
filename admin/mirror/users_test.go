package mirror

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// secured is a broker that requires authentication. Its fixture is the administrator ops.
type secured struct {
	*fixture
	address string
}

func password(name string) string { return "a long enough password of " + name }

func fileWith(t *testing.T, text string) string {
	name := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(name, []byte(text), 0o600))
	return name
}

func startSecured(t *testing.T, settings ...string) secured {
	n := processtest.Start(t, append(settings, "kafka.port=0", "security.admin-file="+fileWith(t, "ops:"+password("ops")))...)
	client := processtest.Connect(t, n.Address, pulsemq.ClientUser("ops", password("ops")), pulsemq.ClientLogger(slog.New(slog.DiscardHandler)))
	ctx, cancel := context.WithTimeout(t.Context(), 3*processtest.Patience)
	t.Cleanup(cancel)
	return secured{&fixture{t, ctx, n.Kafka, client, client.Admin()}, n.Address}
}

func (s secured) addUser(name string, roles ...string) {
	s.t.Helper()
	_, err := s.admin.CreateUser(s.ctx, name, password(name), roles...)
	must(s.t, err)
}

func (s secured) alter(changes ...pulsemq.AccessChange) {
	s.t.Helper()
	must(s.t, s.admin.AlterAccess(s.ctx, changes...))
}

func (s secured) wantLogin(user, secret string, want bool) {
	s.t.Helper()
	client, err := pulsemq.Connect(s.ctx, s.address, pulsemq.ClientUser(user, password(secret)))
	if err == nil {
		client.Close()
	}
	if want && err != nil || !want && !errors.Is(err, proto.ErrUnauthenticated) {
		s.t.Errorf("%s with the password of %s: got %v, want success to be %v", user, secret, err, want)
	}
}

// users describes the ACLs and all principals except ops, with their password verifiers.
func (s secured) users() (text string) {
	s.t.Helper()
	all, err := s.admin.DescribeAccessWithVerifiers(s.ctx)
	must(s.t, err)
	for _, p := range all.Principals {
		if p.Name == "user:ops" {
			continue
		}
		text += fmt.Sprintln(p.Name, p.Disabled, p.Roles, p.Quota)
		for i := range p.Grants {
			text += " " + access.GrantText(&p.Grants[i])
		}
		for _, secret := range p.Secrets {
			text += fmt.Sprintln(secret.AllVerifiers())
		}
	}
	return text + fmt.Sprint(all.ACLs)
}

func awaitUsers(source, destination secured) {
	source.t.Helper()
	want := source.users()
	processtest.Eventually(source.t, func() error {
		got := destination.users()
		return processtest.Want(got == want, "the destination has\n%.2000s\nwant\n%.2000s", got, want)
	})
}

// usersMirror returns a mirror that copies users, and authenticates to the source as user.
func usersMirror(from, to secured, user string, o Options) *testMirror {
	o.Users = true
	m := newMirror(from.fixture, to.fixture, o)
	m.connectAs(from, user)
	return m
}

func (m *testMirror) connectAs(from secured, user string) {
	source, err := NewSource(SourceConfig{URL: "kafka://" + from.kafka, User: user, SecretFile: fileWith(m.t, password(user))})
	must(m.t, err)
	m.t.Cleanup(source.Close)
	m.source = source
}

func (m *testMirror) awaitLogged(text string) {
	m.t.Helper()
	processtest.Eventually(m.t, func() error {
		return processtest.Want(strings.Contains(m.logged(), text), "the mirror has not logged %q", text)
	})
}

func TestUsersFollowTheSourceUntilThePromotion(t *testing.T) {
	source, destination := startSecured(t), startSecured(t)
	source.create("orders", 1)
	for _, name := range []string{"shop", "leaver", "gone"} {
		source.addUser(name)
	}
	source.addUser("alice", access.RoleAdmin)
	grant := &pulsemq.Grant{Right: proto.RightProduce, Name: "orders"}
	source.alter(pulsemq.AccessChange{Op: proto.AccessOpGrant, Principal: "user:shop", Grant: grant},
		pulsemq.AccessChange{Op: proto.AccessOpSetQuota, Principal: "user:shop", Quota: &pulsemq.Quota{Connections: 5}})
	m := usersMirror(source, destination, "ops", Options{}).run(source.ctx)
	awaitUsers(source, destination)

	must(t, source.admin.RotateSecret(source.ctx, "shop", password("second"), 0))
	must(t, source.admin.RotateSecret(source.ctx, "shop", password("third"), time.Hour))
	must(t, source.admin.RotateSecret(source.ctx, "alice", password("second"), 0))
	source.alter(pulsemq.AccessChange{Op: proto.AccessOpRevoke, Principal: "user:shop", Grant: grant},
		pulsemq.AccessChange{Op: proto.AccessOpDisable, Principal: "user:leaver"},
		pulsemq.AccessChange{Op: proto.AccessOpDelete, Principal: "user:gone"})
	awaitUsers(source, destination)
	destination.wantLogin("shop", "shop", false)
	destination.wantLogin("shop", "second", true)
	destination.wantLogin("shop", "third", true)
	destination.wantLogin("ops", "ops", true)
	destination.alter(pulsemq.AccessChange{Op: proto.AccessOpEnable, Principal: "user:leaver"})
	awaitUsers(source, destination)

	all, err := source.admin.DescribeAccessWithVerifiers(source.ctx)
	must(t, err)
	for _, p := range all.Principals {
		for _, s := range p.Secrets {
			for _, spelling := range []string{fmt.Sprint(s.StoredKey), fmt.Sprintf("%x", s.StoredKey), base64.StdEncoding.EncodeToString(s.StoredKey)} {
				if strings.Contains(m.logged(), spelling) {
					t.Errorf("the mirror has logged the verifier of %s", p.Name)
				}
			}
		}
	}

	unaware := usersMirror(source, destination, "ops", Options{})
	must(t, unaware.updateUsers(source.ctx, true))
	_, err = newMirror(source.fixture, destination.fixture, Options{}).Force(source.ctx, true, 0)
	must(t, err)
	before := destination.users()
	m.awaitLogged("users and permissions are no longer copied")
	source.alter(pulsemq.AccessChange{Op: proto.AccessOpDelete, Principal: "user:shop"})
	if err := unaware.updateUsers(source.ctx, true); !errors.As(err, &promotedError{}) {
		t.Errorf("a mirror that has not seen the promotion got %v, want it to stop", err)
	}
	source.create("new", 1) // a restarted mirror has something to copy
	usersMirror(source, destination, "ops", Options{}).run(source.ctx).awaitLogged("users and permissions are no longer copied")
	if after := destination.users(); after != before {
		t.Errorf("the users were\n%s\nand are now\n%s", before, after)
	}
}

func TestAnUnknownAdministratorIsKeptAndReported(t *testing.T) {
	source, destination := startSecured(t), startSecured(t)
	source.create("orders", 1)
	source.addUser("shop")
	destination.addUser("dba", access.RoleAdmin)
	m := usersMirror(source, destination, "ops", Options{}).run(source.ctx)
	processtest.Eventually(t, func() error {
		d, err := destination.admin.DescribeTopic(source.ctx, "orders")
		if err != nil {
			return err
		}
		return processtest.Want(strings.Contains(storedIn(&d).problem, "user:dba"), "the stored problem is %q", storedIn(&d).problem)
	}, pulsemq.ErrUnknownTopic)
	m.stop()
	destination.wantLogin("shop", "shop", true)

	// A promotion copies the last changes itself.
	source.addUser("late")
	o := PromoteOptions{Wait: processtest.Patience, Waiting: func([]Obstacle) {}}
	if _, err := usersMirror(source, destination, "ops", Options{}).Promote(source.ctx, o); !strings.Contains(errorText(err), "--keep-user") {
		t.Errorf("got %v, want advice to use --keep-user", err)
	}
	source.addUser("later")
	_, err := usersMirror(source, destination, "ops", Options{KeepUsers: []string{"user:dba"}}).Promote(source.ctx, o)
	must(t, err)
	destination.wantLogin("later", "later", true)
	destination.wantLogin("dba", "dba", true)
}

func TestTheWrongSourceChangesNoUsers(t *testing.T) {
	source, rebuilt, destination := startSecured(t), startSecured(t), startSecured(t)
	source.create("orders", 1)
	source.produce("orders", 0, "a", "b")
	source.addUser("shop")
	source.addUser("viewer", "role:viewer")
	var acls []pulsemq.ACL
	for i := range 300 { // several pages
		acls = append(acls, pulsemq.ACL{Principal: "User:shop", Host: "*", Resource: proto.ACLResourceTopic,
			Name: fmt.Sprintf("%01000d", i), Operation: proto.ACLOperationRead})
	}
	must(t, source.admin.CreateACLs(source.ctx, acls...))
	m := usersMirror(source, destination, "ops", Options{}).run(source.ctx)
	awaitUsers(source, destination)
	destination.awaitBounds("orders", "0-2")
	m.stop()
	want := destination.users()
	refuses := func(m *testMirror, reason string) {
		t.Helper()
		if err := m.updateUsers(source.ctx, true); !strings.Contains(errorText(err), reason) {
			t.Errorf("got %v, want an error with %q", err, reason)
		}
		if got := destination.users(); got != want {
			t.Fatalf("despite %q, the users have changed to\n%.2000s", reason, got)
		}
	}
	refuses(usersMirror(source, destination, "viewer", Options{}), "secure permission")
	m.users.version.epoch++ // as if another broker had been further ahead
	refuses(m, "older than what has been copied")

	rebuilt.addUser("other")
	m.connectAs(rebuilt, "ops")
	refuses(m, "cluster ID has changed")
	refuses(usersMirror(rebuilt, destination, "ops", Options{}), "missing or has been recreated")
	rebuilt.create("orders", 1)
	refuses(usersMirror(rebuilt, destination, "ops", Options{}), "missing or has been recreated")

	// These topics are what a mirror of the rebuilt cluster would have created.
	_, err := destination.admin.DeleteTopic(source.ctx, "orders")
	must(t, err)
	refuses(usersMirror(rebuilt, destination, "ops", Options{}), "once the destination has a mirror topic")
	destination.create("orders", 1)
	destination.produce("orders", 0, "lost")
	refuses(usersMirror(rebuilt, destination, "ops", Options{}), "ordinary topic")
	_, err = destination.admin.AlterTopic(source.ctx, "orders", pulsemq.TopicChange{Set: map[string]string{keyMirror: "true"}})
	must(t, err)
	refuses(usersMirror(rebuilt, destination, "ops", Options{}), "has lost messages")
	rebuilt.produce("orders", 0, "lost")
	rebuilt.alter(pulsemq.AccessChange{Op: proto.AccessOpDelete, Principal: "user:other"})
	refuses(usersMirror(rebuilt, destination, "ops", Options{}), "only administrators")
}

func TestUsersWaitForAConsumerOfADemotedTopic(t *testing.T) {
	home, away := startMirrored(t)
	home.switchTo(away)
	home.alter("t", pulsemq.TopicChange{Unset: []string{keyHeld, keyHeldSelection}})
	home.commit("classic", "t", 0)
	consumer := home.join("classic", "t")
	away.commit("classic", "t", 0)
	m := newMirror(away, home, Options{})
	m.mode = modeRun
	if err := m.updateTopics(home.ctx, true); err == nil {
		t.Fatal("the mirror has continued a topic that a consumer is reading")
	}
	err := m.confirmStandby(home.ctx)
	if got := errorText(err); !strings.Contains(got, `group "classic" is still reading`) || strings.Contains(got, "delete") || lasting(err) {
		t.Errorf("got %v, want a temporary error that names the group and doesn't advise deleting", err)
	}
	consumer.Close()
	must(t, m.updateTopics(home.ctx, true))
	must(t, m.confirmStandby(home.ctx))
}

func TestAMirrorWithCredentialsNeedsAChoiceAboutUsers(t *testing.T) {
	source, destination := startSecured(t), startSecured(t)
	m := newMirror(source.fixture, destination.fixture, Options{UsersUndecided: true})
	m.connectAs(source, "ops")
	if err := m.Run(source.ctx); !errors.Is(err, errUsersUndecided) {
		t.Errorf("got %v, want an error that names --users", err)
	}
}
