package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/api"
	web "github.com/pulsemq/pulsemq/admin/console"
	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

func newWebConsole(s *session) *cobra.Command {
	var port uint16
	cmd := &cobra.Command{
		Use:   "console",
		Short: "Serve the web console on this machine",
		Long: `Serves the web console and admin API on 127.0.0.1 until interrupted. Use this when you
cannot reach a broker's admin port.

The console uses the credentials that you give this command. The printed URL contains a
random key, so other users of this machine cannot open it.`,
		Example: "  pulsectl console --brokers mq.example.org:9090",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.serveConsole(cmd.Context(), port)
		},
	}
	cmd.Flags().Uint16Var(&port, "port", 0, "port to listen on (default: any free port)")
	return cmd
}

func (s *session) serveConsole(ctx context.Context, port uint16) error {
	// Report a wrong address here rather than in the browser.
	if err := s.admin(ctx, func(context.Context, *pulsemq.Admin) error { return nil }); err != nil {
		return err
	}
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		return err
	}
	routes := api.New(api.Options{Anonymous: core.AnonymousAll,
		Connect: func(ctx context.Context, login api.Login) (*pulsemq.Client, error) {
			if login != (api.Login{}) {
				return nil, operate.Inputf("you cannot sign in here: this console uses the credentials that pulsectl console was started with")
			}
			return s.connect(ctx)
		}})
	defer routes.Close()
	// The key is part of the path, because a cookie would be sent to every port on the host.
	key, mux := "/"+rand.Text(), http.NewServeMux()
	mux.Handle(key+api.Prefix+"/", http.StripPrefix(key, routes))
	mux.Handle("GET "+key+web.Path, http.StripPrefix(key, web.Handler()))
	server := &http.Server{Handler: api.CheckHost(nil, mux), ReadHeaderTimeout: s.timeout}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	fmt.Fprintf(s.out, "http://%s%s%s\n", l.Addr(), key, web.Path)
	if err := server.Serve(l); ctx.Err() == nil {
		return err
	}
	return nil
}
