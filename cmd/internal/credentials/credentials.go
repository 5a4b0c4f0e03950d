// Package credentials defines the TLS and authentication flags of pulsectl and pulsebench. Secrets
// are passed in files, because other users can read arguments and the environment.
package credentials

import (
	"errors"
	"os"
	"strings"

	"github.com/spf13/pflag"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Flags holds the flag values. An empty value means that the flag was not set.
type Flags struct {
	CA         string `yaml:"ca,omitempty" json:"ca,omitempty"`
	Cert       string `yaml:"cert,omitempty" json:"cert,omitempty"`
	CertKey    string `yaml:"cert-key,omitempty" json:"cert_key,omitempty"`
	User       string `yaml:"user,omitempty" json:"user,omitempty"`
	SecretFile string `yaml:"secret-file,omitempty" json:"secret_file,omitempty"`
	TokenFile  string `yaml:"token-file,omitempty" json:"token_file,omitempty"`

	AllowPlaintextToken bool `yaml:"allow-plaintext-token,omitempty" json:"allow_plaintext_token,omitempty"`
}

// Register adds the flags to a command.
func (f *Flags) Register(flags *pflag.FlagSet) {
	flags.StringVar(&f.CA, "ca", "", "use TLS and trust the CA certificates in this PEM `file`")
	flags.StringVar(&f.Cert, "cert", "", "authenticate with the client certificate in this PEM `file`")
	flags.StringVar(&f.CertKey, "cert-key", "", "PEM `file` that contains the private key for --cert")
	flags.StringVar(&f.User, "user", "", "authenticate as the user with this `name`")
	flags.StringVar(&f.SecretFile, "secret-file", "", "`file` that contains the password for --user")
	flags.StringVar(&f.TokenFile, "token-file", "", "authenticate with the bearer token in this `file`")
	flags.BoolVar(&f.AllowPlaintextToken, "allow-plaintext-token", false, "send the token to other hosts even without TLS")
}

// Files lists the flags that name files.
func (f *Flags) Files() []*string {
	return []*string{&f.CA, &f.Cert, &f.CertKey, &f.SecretFile, &f.TokenFile}
}

// Check returns an error for conflicting flags or a missing file.
func (f *Flags) Check() error {
	switch {
	case (f.Cert == "") != (f.CertKey == ""):
		return errors.New("--cert and --cert-key must be used together")
	case (f.User == "") != (f.SecretFile == ""):
		return errors.New("--user and --secret-file must be used together")
	case f.User != "" && f.TokenFile != "":
		return errors.New("--user and --token-file cannot be used together")
	}
	// Omit the file name, which may be the secret itself.
	if file := f.SecretFile + f.TokenFile; file != "" {
		if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
			return errors.New("--secret-file and --token-file must be the path of an existing regular file, not the password or token itself")
		}
	}
	return nil
}

// CheckBrokers rejects a broker list that contains credentials. Its error doesn't repeat them.
func CheckBrokers(brokers string) error {
	if strings.Contains(brokers, "@") && !strings.HasPrefix(brokers, "unix:") {
		return errors.New("the broker list cannot contain a user name or password; use --user and --secret-file")
	}
	return nil
}

// Encrypts reports whether connections to brokers use TLS.
func (f *Flags) Encrypts(brokers string) bool {
	return f.CA != "" || f.Cert != "" || strings.HasPrefix(strings.ToLower(brokers), "mqs://")
}

// Options returns client options for any broker in the cluster that the broker list points to.
func (f *Flags) Options(brokers string) (options []pulsemq.ClientOption) {
	if f.Encrypts(brokers) {
		options = append(options, pulsemq.ClientCA(f.CA),
			pulsemq.ClientCertificate(f.Cert, f.CertKey))
	}
	if f.User != "" {
		options = append(options, pulsemq.ClientUserFunc(f.User, pulsemq.FromFile(f.SecretFile)))
	}
	if f.TokenFile != "" {
		options = append(options, pulsemq.ClientToken(pulsemq.FromFile(f.TokenFile)))
	}
	if f.AllowPlaintextToken {
		options = append(options, pulsemq.ClientAllowPlaintextToken())
	}
	return options
}

// NameFlags replaces the SDK's options in an error's text with their flags.
func NameFlags(text string) string {
	return strings.ReplaceAll(text, "set ClientAllowPlaintextToken", "use --allow-plaintext-token")
}
