package main

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure/certgen"
	"github.com/pulsemq/pulsemq/proto"
)

// brokerWithTLS returns a broker that has opened its TLS files. CA in a setting is the CA's file.
func brokerWithTLS(t *testing.T, settings string) *broker {
	dir := t.TempDir()
	ca, err := certgen.OpenCA(dir)
	own := certgen.FilesOf(dir, "broker")
	if err == nil {
		err = ca.Issue(own, []string{"localhost"}, time.Hour)
	}
	if err != nil {
		t.Fatal(err)
	}
	loaded, _, err := load(config.Sources{DataDir: &dir, Sets: append(strings.Fields(strings.ReplaceAll(settings, "CA", ca.Cert)),
		"tls.cert-file="+own.Cert, "tls.key-file="+own.Key)})
	if err != nil {
		t.Fatal(err)
	}
	b := &broker{config: &loaded.Config, log: slog.New(slog.DiscardHandler)}
	if b.security, err = openSecurity(b.config, b.log); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.security.close)
	return b
}

func TestClientCertificatesAreDemandedOnlyWithAClientCA(t *testing.T) {
	for settings, want := range map[string]bool{
		"security.login=none":                       false,
		"security.login=none tls.client-ca-file=CA": true,
		"tls.client-ca-file=CA":                     false,
	} {
		if got := brokerWithTLS(t, settings).security.TLS.Mutual(); got != want {
			t.Errorf("%s: got %v, want %v", settings, got, want)
		}
	}
}

func TestOptionalAuthenticationIsReported(t *testing.T) {
	b := brokerWithTLS(t, "network.host=0.0.0.0 security.login=optional listeners.a.port=1")
	if gaps := strings.Join(b.security.gaps(), "\n"); strings.Count(gaps, "authentication is optional") != 2 {
		t.Errorf("want a warning for each listener, got: %s", gaps)
	}
}

func TestSASLPlainIsOfferedOnlyOverTLS(t *testing.T) {
	b := brokerWithTLS(t, "network.host=0.0.0.0 tls.mode=optional listeners.a.port=1 listeners.a.tls=off")
	b.memory.plan = core.PlanMemory(b.config)
	for _, l := range b.listeners() {
		if !slices.Contains(l.TLSLogins.Mechanisms(), proto.MechanismPlain) ||
			slices.Contains(l.PlaintextLogins.Mechanisms(), proto.MechanismPlain) {
			t.Errorf("the listener %q must offer PLAIN only over TLS", l.Name)
		}
	}
	if gaps := strings.Join(b.security.gaps(), "\n"); !strings.Contains(gaps, "TLS is optional") {
		t.Errorf("optional TLS is not reported: %s", gaps)
	}
}
