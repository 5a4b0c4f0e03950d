package main

import (
	"crypto/x509"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure"
)

func newTLS(s *session) *cobra.Command {
	return parentCommand("tls", "Make certificates where there is no authority yet", newTLSIssue(s))
}

func newTLSIssue(s *session) *cobra.Command {
	var folder, valid string
	var client, node bool
	cmd := &cobra.Command{
		Use:   "issue NAME...",
		Short: "Write NAME.pem and NAME.key, signed by the authority of a folder",
		Long: `Write NAME.pem and NAME.key, signed by the authority of a folder: ca.pem and ca.key, which
are made when they are missing. A broker's names are the host names and addresses under which
clients reach it. To issue a name again renews it. No broker is asked, and none needs ca.key.`,
		Example: `  pulsectl tls issue broker1.example.com 10.0.0.1
  pulsectl tls issue billing --client
  pulsectl tls issue node-1 --node --dir nodes`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, names []string) error {
			life, err := core.ParseDuration(valid)
			switch {
			case err != nil || life <= 0:
				return usagef("--valid %q: wants a time such as 90d", valid)
			case names[0] == "" || strings.EqualFold(names[0], "ca") ||
				strings.Contains(names[0], "/"):
				return usagef("%q cannot be the first name, after which the files are called",
					names[0])
			case (client || node) && len(names) > 1:
				return usagef("a client or a node has one name")
			}
			var uses []x509.ExtKeyUsage
			if !client {
				uses = append(uses, x509.ExtKeyUsageServerAuth)
			}
			if client || node {
				uses = append(uses, x509.ExtKeyUsageClientAuth)
			}
			authority, err := secure.OpenAuthority(folder)
			if err != nil {
				return err
			}
			files := secure.FilesOf(folder, names[0])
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
	cmd.Flags().StringVar(&folder, "dir", "tls", "`folder` of the authority and the new files")
	cmd.Flags().StringVar(&valid, "valid", "365d", "how long the certificate is valid")
	cmd.Flags().BoolVar(&client, "client", false, "for a client, which logs in as cert:NAME")
	cmd.Flags().BoolVar(&node, "node", false, "for the links between nodes; NAME is node-ID")
	cmd.MarkFlagsMutuallyExclusive("client", "node")
	return cmd
}
