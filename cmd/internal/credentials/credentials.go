// Package credentials is the flags by which pulsectl and pulsebench encrypt and log in. They name
// files: arguments and the environment can be read by others.
package credentials

import (
	"errors"
	"os"
	"strings"

	"github.com/spf13/pflag"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Flags are as they were given; empty is not given.
type Flags struct {
	CA         string `yaml:"ca,omitempty" json:"ca,omitempty"`
	Cert       string `yaml:"cert,omitempty" json:"cert,omitempty"`
	CertKey    string `yaml:"cert-key,omitempty" json:"cert_key,omitempty"`
	User       string `yaml:"user,omitempty" json:"user,omitempty"`
	SecretFile string `yaml:"secret-file,omitempty" json:"secret_file,omitempty"`
	TokenFile  string `yaml:"token-file,omitempty" json:"token_file,omitempty"`
}

// Register adds the flags to a command.
func (f *Flags) Register(flags *pflag.FlagSet) {
	flags.StringVar(&f.CA, "ca", "", "speak TLS, and trust the authorities of this PEM `file`")
	flags.StringVar(&f.Cert, "cert", "", "log in with the certificate of this PEM `file`")
	flags.StringVar(&f.CertKey, "cert-key", "", "PEM `file` with the key of --cert")
	flags.StringVar(&f.User, "user", "", "log in as the user of this `name`")
	flags.StringVar(&f.SecretFile, "secret-file", "", "`file` with the secret of --user")
	flags.StringVar(&f.TokenFile, "token-file", "", "log in with the bearer token in this `file`")
}

// Files are the flags that name files.
func (f *Flags) Files() []*string {
	return []*string{&f.CA, &f.Cert, &f.CertKey, &f.SecretFile, &f.TokenFile}
}

// Check says what does not go together, and which file is missing.
func (f *Flags) Check() error {
	switch {
	case (f.Cert == "") != (f.CertKey == ""):
		return errors.New("--cert and --cert-key need each other")
	case (f.User == "") != (f.SecretFile == ""):
		return errors.New("--user and --secret-file need each other")
	case f.User != "" && f.TokenFile != "":
		return errors.New("--user and --token-file exclude each other")
	}
	// Without the name, which may be the secret itself.
	if file := f.SecretFile + f.TokenFile; file != "" {
		if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
			return errors.New("--secret-file and --token-file want a file, which is read at each login")
		}
	}
	return nil
}

// Encrypts says whether brokers are spoken to with TLS.
func (f *Flags) Encrypts(brokers string) bool {
	return f.CA != "" || f.Cert != "" || strings.HasPrefix(strings.ToLower(brokers), "mqs://")
}

// Options are for a client of any broker of the cluster that a broker list leads to.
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
	return options
}
