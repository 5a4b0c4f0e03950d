package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func TestAnUnencryptedBrokerWarnsUntilSilenced(t *testing.T) {
	const rejected = -1
	for settings, want := range map[string]int{
		"":                     0,
		"network.host=0.0.0.0": 1,
		"network.host=0.0.0.0 network.plaintext=true":                     0,
		"network.host=0.0.0.0 network.plaintext=true security.login=none": 0,
		"admin.host=0.0.0.0":                                                 1,
		"admin.host=0.0.0.0 security.login=none":                             0,
		"admin.host=0.0.0.0 network.plaintext=true":                          0,
		"listeners.a.port=1":                                                 0,
		"listeners.a.port=1 listeners.a.host=0.0.0.0":                        1,
		"cluster.listen=0.0.0.0:9091 security.login=none":                    1,
		"cluster.listen=0.0.0.0:9091":                                        rejected,
		"cluster.listen=0.0.0.0:9091 tls.cert-file=a tls.key-file=b":         rejected,
		"network.host=0.0.0.0 oidc.issuer=https://a.example oidc.audience=b": rejected,
		"oidc.issuer=http://a.example oidc.audience=b":                       rejected,
		"oidc.issuer=https://a.example":                                      rejected,
		"tls.client-ca-file=a":                                               rejected,
	} {
		got := rejected
		if loaded, _, err := load(config.Sources{Sets: strings.Fields(settings), DataDir: new(t.TempDir())}); err == nil {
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

func TestReadAdministrator(t *testing.T) {
	for text, want := range map[string]string{
		"ops:a:b\n":                "ops a:b",
		"\ufeffops:pw\r\n":         "ops pw",
		"\xff\xfeo\x00:\x00p\x00":  "o p",
		"ops":                      "",
		"ops:pw\nshop:pw\n":        "",
		"# the first user\nops:pw": "",
	} {
		path := filepath.Join(t.TempDir(), "admin")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		name, password, err := readAdministrator(path)
		if got := strings.TrimSpace(name + " " + password); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
}
