package apply

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/netio/login/logintest"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// password is every user's.
const password = "the-password-of-every-user"

// site is a broker, with a client on its admin socket. No file or drift can lock that client out.
type site struct {
	*processtest.Node
	t      *testing.T
	ctx    context.Context
	issuer *logintest.Issuer
	client *pulsemq.Client
	admin  *pulsemq.Admin
}

func startSite(t *testing.T, issuer *logintest.Issuer) *site {
	settings := []string{"kafka.port=0"}
	if issuer != nil {
		settings = append(settings, "oidc.issuer="+issuer.URL, "oidc.audience="+logintest.Audience)
	}
	s := &site{Node: processtest.Start(t, settings...), t: t, ctx: t.Context(), issuer: issuer}
	s.client = processtest.Connect(t, s.socket())
	s.admin = s.client.Admin()
	return s
}

func (s *site) socket() string { return adminSocket(s.Node) }

func (s *site) stop() {
	check(s.client.Close())
	s.Destroy()
	check(os.RemoveAll(s.Data))
}

// shortName returns a principal's name without its kind.
func shortName(principal string) string {
	_, name, _ := strings.Cut(principal, ":")
	return name
}

func isUser(principal string) bool { return strings.HasPrefix(principal, "user:") }

// withKafka runs a function with one Kafka connection, which signs in with its first request and repeats nothing.
func (s *site) withKafka(principal string, use func(*kgo.Broker)) {
	mechanism := scram.Auth{User: shortName(principal), Pass: password}.AsSha256Mechanism()
	if principal == tokenName {
		mechanism = oauth.Auth{Token: s.issuer.Token(shortName(tokenName), time.Hour, shortName(tokenGroup))}.AsMechanism()
	}
	// Later versions identify topics by ID.
	client := must(kgo.NewClient(kgo.SeedBrokers(s.Kafka), kgo.SASL(mechanism), kgo.MaxVersions(kversion.V3_0_0()),
		kgo.RequestTimeoutOverhead(processtest.Patience)))
	defer client.Close()
	use(client.SeedBrokers()[0])
}

// makeDrift returns the broker's rejection, if any.
func (s *site) makeDrift(user string, d drift) (err error) {
	ctx := processtest.Context(s.t)
	if d.kafka != nil {
		s.withKafka(user, func(k *kgo.Broker) { err = d.kafka(ctx, k) })
		return err
	}
	client := must(pulsemq.Connect(ctx, s.Clients, pulsemq.ClientUser(shortName(user), password)))
	defer client.Close()
	err = d.native(ctx, client.Admin())
	check(ctx.Err())
	return err
}

// setPasswords gives a password to each user that has none, as the manual says to do after apply.
func (s *site) setPasswords() {
	for _, p := range must(s.admin.DescribeAccess(s.ctx)).Principals {
		if isUser(p.Name) && len(p.Secrets) == 0 {
			check(s.admin.RotateSecret(s.ctx, shortName(p.Name), password, 0))
		}
	}
}

// pulsectl runs diff or apply as a user.
func (s *site) pulsectl(user string, i invocation, verb string, f file) process.Response {
	dir, text := filepath.Dir(s.Data), f.yaml()
	if i.accessOnly {
		text = entries("", f.Access)
	}
	check(os.WriteFile(filepath.Join(dir, "file.yaml"), []byte(text), 0o600))
	check(os.WriteFile(filepath.Join(dir, "password"), []byte(password), 0o600))
	r := s.Ctl.With("--user", shortName(user), "--secret-file", filepath.Join(dir, "password")).
		Try(i.command(verb) + " -f " + filepath.Join(dir, "file.yaml"))
	r.Stderr = strings.ReplaceAll(r.Stderr, dir+"/", "")
	return r
}

// mirror copies another site's topics, groups and schedules, and promotes them if asked to.
func (s *site) mirror(source *site, flags string, promote bool) {
	ctl, from := processtest.Pulsectl(s.t, s.socket()), flags+" --from kafka://"+source.Kafka
	var output strings.Builder
	mirror, exited := ctl.Command(strings.Fields("mirror run"+from)...), make(chan struct{})
	mirror.Stdout, mirror.Stderr = &output, &output
	check(mirror.Start())
	go func() {
		_ = mirror.Wait() // it is killed, or its output says why it has ended
		close(exited)
	}()
	defer func() {
		_ = mirror.Process.Kill() // it may have ended
		<-exited
	}()
	wanted := source.observe()
	processtest.Eventually(s.t, func() error {
		select {
		case <-exited:
			return fmt.Errorf("the mirror has ended: %s", &output)
		default:
		}
		copied := s.describe()
		for f, value := range wanted.facts {
			if slices.Contains([]aspect{exists, started, scheduled}, f.aspect) && copied.facts[f] != value {
				return processtest.Want(false, "the mirror has not copied this: %v", f)
			}
			if _, isTopic := f.topic(); isTopic && copied.setting(f.object, "mirror.selection") == "" {
				return processtest.Want(false, "the mirror has not stored its selection with %s", f.object)
			}
		}
		return nil
	})
	if promote {
		ctl.Run("mirror promote --execute --quiet-period 1s --wait 100s" + from)
	}
}
