package main

import (
	"crypto/x509"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure/certgen"
)

func newTLS(s *session) *cobra.Command {
	return parentCommand("tls", "Generate a CA and certificates", newTLSIssue(s))
}

func newTLSIssue(s *session) *cobra.Command {
	var dir, valid string
	var client, node bool
	cmd := &cobra.Command{
		Use:   "issue NAME...",
		Short: "Issue a certificate for a broker, node or client",
		Long: `Writes NAME.pem and NAME.key, signed by the CA in --dir (ca.pem and ca.key). The CA is
created if it does not exist. For a broker, list every host name and IP address that
clients use to reach it. To renew a certificate, issue it again.

This command runs locally and does not contact a broker. Brokers do not need ca.key.`,
		Example: `  pulsectl tls issue broker1.example.com 10.0.0.1
  pulsectl tls issue billing --client
  pulsectl tls issue node-1 --node --dir nodes`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, names []string) error {
			life, err := core.ParseDuration(valid)
			switch {
			case err != nil || life <= 0:
				return usagef("--valid %q: must be a positive duration, such as 90d", valid)
			case names[0] == "" || strings.EqualFold(names[0], "ca") ||
				strings.Contains(names[0], "/"):
				return usagef("%q cannot be the first NAME: the first NAME is used as a file name, so it must not be empty, be \"ca\" or contain a slash",
					names[0])
			case (client || node) && len(names) > 1:
				return usagef("--client and --node take exactly one NAME")
			}
			var uses []x509.ExtKeyUsage
			if !client {
				uses = append(uses, x509.ExtKeyUsageServerAuth)
			}
			if client || node {
				uses = append(uses, x509.ExtKeyUsageClientAuth)
			}
			authority, err := certgen.OpenCA(dir)
			if err != nil {
				return err
			}
			files := certgen.FilesOf(dir, names[0])
			if err := authority.Issue(files, names, life, uses...); err != nil {
				return err
			}
			if s.output == outputJSON {
				return printJSON(s,
					map[string]string{"cert": files.Cert, "key": files.Key, "ca": authority.Cert})
			}
			return s.table([]string{"CERT", "KEY", "CA"},
				[][]string{{files.Cert, files.Key, authority.Cert}})
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "tls", "`directory` for the CA and the new files")
	cmd.Flags().StringVar(&valid, "valid", "365d", "how long the certificate is valid")
	cmd.Flags().BoolVar(&client, "client", false, "issue a client certificate, which authenticates as cert:NAME")
	cmd.Flags().BoolVar(&node, "node", false, "issue a certificate for connections between nodes (NAME must be node-ID)")
	cmd.MarkFlagsMutuallyExclusive("client", "node")
	return cmd
}
