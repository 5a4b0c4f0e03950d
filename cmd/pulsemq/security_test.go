package main

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func TestUnauthenticatedBrokerWarnsUntilSilenced(t *testing.T) {
	const rejected = -1
	for settings, want := range map[string]int{
		"":                     0,
		"network.host=0.0.0.0": 2,
		"network.host=0.0.0.0 security.login=required":                    1,
		"network.host=0.0.0.0 network.plaintext=true":                     1,
		"network.host=0.0.0.0 network.plaintext=true security.login=none": 0,
		"admin.host=0.0.0.0":                                                 0,
		"admin.host=0.0.0.0 admin.anonymous=all":                             1,
		"admin.host=0.0.0.0 security.login=required":                         1,
		"admin.host=0.0.0.0 security.login=required network.plaintext=true":  0,
		"listeners.a.port=1":                                                 0,
		"listeners.a.port=1 listeners.a.host=0.0.0.0":                        2,
		"listeners.a.port=1 listeners.a.host=0.0.0.0 listeners.a.login=none": 1,
		"cluster.listen=0.0.0.0:9091":                                        1,
		"cluster.listen=0.0.0.0:9091 tls.cert-file=a tls.key-file=b":         rejected,
		"network.host=0.0.0.0 oidc.issuer=https://a.example oidc.audience=b": rejected,
		"oidc.issuer=http://a.example oidc.audience=b":                       rejected,
		"oidc.issuer=https://a.example":                                      rejected,
		"tls.client-ca-file=a":                                               rejected,
	} {
		got := rejected
		if loaded, _, err := load(config.Sources{Sets: strings.Fields(settings)}); err == nil {
			s, err := openSecurity(&loaded.Config, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			s.views.Store(new(mail.Views))
			s.views.Load().Publish(cluster.NewMetadata(cluster.Options{}).View())
			got = len(s.gaps())
			s.close()
		}
		if got != want {
			t.Errorf("%s: %d, want %d", settings, got, want)
		}
	}
}
