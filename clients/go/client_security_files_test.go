package pulsemq

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"

	"github.com/pulsemq/pulsemq/netio/secure/certgen"
)

func TestConnectDoesNotRepeatAPasswordInTheBrokerList(t *testing.T) {
	for _, brokers := range []string{"mq://app:hunter2@localhost", "amqp://app:hunter2@localhost/", "localhost,app:hunter2@localhost:1"} {
		for _, options := range [][]ClientOption{nil, {ClientTLS(nil)}} {
			if _, err := Connect(t.Context(), brokers, options...); err == nil || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s: got the error %v, want one without the password", brokers, err)
			}
		}
	}
}

func TestCredentialFilesFromWindows(t *testing.T) {
	for name, saved := range map[string]encoding.Encoding{
		"UTF-8 with a byte order mark": unicode.UTF8BOM,
		"UTF-16":                       unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
	} {
		dir := t.TempDir()
		ca, err := certgen.OpenCA(dir)
		password := filepath.Join(dir, "password")
		if err := errors.Join(err, os.WriteFile(password, []byte("hunter2\n"), 0o600)); err != nil {
			t.Fatal(err)
		}
		for _, file := range []string{ca.Cert, ca.Key, password} {
			text, readErr := os.ReadFile(file)
			text, err := saved.NewEncoder().Bytes(bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n")))
			if err := errors.Join(readErr, err, os.WriteFile(file, text, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := FromFile(password)(t.Context()); err != nil || got != "hunter2" {
			t.Errorf("%s: the password was read as %q (%v)", name, got, err)
		}
		if _, err := (&clientSecurity{caFile: ca.Cert, certFile: ca.Cert, keyFile: ca.Key}).tlsConfig(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
