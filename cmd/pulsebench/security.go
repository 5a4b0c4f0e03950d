package main

import (
	"cmp"
	"crypto/tls"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/bench/link"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cmd/internal/credentials"
	"github.com/pulsemq/pulsemq/core/textfile"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

// withLogin adds the TLS and authentication flags to a command that uses --brokers.
func withLogin(cmd *cobra.Command) *cobra.Command {
	var flags credentials.Flags
	flags.Register(cmd.Flags())
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		security, err := securityOf(&flags, cmd.Flag("brokers").Value.String())
		if err != nil {
			return usageError{err}
		}
		cmd.SetContext(link.WithSecurity(cmd.Context(), security))
		return run(cmd, args)
	}
	return cmd
}

func securityOf(f *credentials.Flags, brokers string) (s link.Security, err error) {
	s.Client = f.Options(brokers)
	if f.User != "" {
		s.Login = sasl.Secret(f.User, pulsemq.FromFile(f.SecretFile))
	} else if f.TokenFile != "" {
		s.Login = sasl.Token(pulsemq.FromFile(f.TokenFile))
		s.ProtectToken = !f.AllowPlaintextToken
	}
	if err := cmp.Or(credentials.CheckBrokers(brokers), f.Check()); err != nil || !f.Encrypts(brokers) {
		return s, err
	}
	s.TLS = &tls.Config{DynamicRecordSizingDisabled: true}
	if s.TLS.RootCAs, err = secure.ReadPool(f.CA); err != nil || f.Cert == "" {
		return s, err
	}
	pair, err := textfile.ReadKeyPair(f.Cert, f.CertKey)
	s.TLS.Certificates = []tls.Certificate{pair}
	return s, err
}
