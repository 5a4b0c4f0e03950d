package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/peer"
	"github.com/pulsemq/pulsemq/netio/secure"
)

const (
	reloadEvery = 10 * time.Second
	// expiryWarning is how long before a certificate expires the daily log warning starts.
	expiryWarning = 14 * core.Day
	// expiryAlert is how long before a certificate expires the CertificateExpires alert fires.
	expiryAlert = 7 * core.Day
)

// certificates reloads the TLS files while the broker runs.
type certificates struct {
	clients  *secure.Store            // nil without TLS
	nodes    *secure.Store            // nil without TLS
	named    map[string]*secure.Store // of the named listeners that use TLS
	watched  []*watchedStore
	log      *slog.Logger
	failures atomic.Uint64
}

type watchedStore struct {
	*secure.Store
	file    string
	failure string    // the last one, which is logged once
	warned  time.Time // time of the last expiry warning
}

func openCertificates(c *core.Config, log *slog.Logger) (_ *certificates, err error) {
	all := &certificates{named: make(map[string]*secure.Store), log: log}
	if tls := &c.TLS; tls.Enabled() {
		all.clients, err = all.openForClients(c, c.Security.Login, secure.Options{
			CertFile: tls.CertFile, KeyFile: tls.KeyFile, CAFile: tls.ClientCAFile, CRLFile: tls.ClientCRLFile,
			Optional: tls.Mode == core.TLSOptional})
		if err != nil {
			return nil, fmt.Errorf("cannot set up TLS for clients (check the tls.* settings): %w",
				err)
		}
	}
	for _, l := range c.NamedListeners() {
		if l.TLS == core.ListenerTLSOff {
			continue
		}
		all.named[l.Name], err = all.openForClients(c, l.Login, secure.Options{
			CertFile: l.CertFile, KeyFile: l.KeyFile, CAFile: l.ClientCAFile, CRLFile: l.ClientCRLFile,
			Optional: l.TLS == core.ListenerTLSOptional})
		if err != nil {
			return nil, fmt.Errorf("cannot set up TLS for a listener (check the %s settings): %w", l.Setting("*"), err)
		}
	}
	if cluster := &c.Cluster; cluster.CertFile != "" {
		all.nodes, err = all.open(secure.Options{CertFile: cluster.CertFile,
			KeyFile: cluster.KeyFile, CAFile: cluster.CAFile, CRLFile: cluster.CRLFile,
			MinVersion: core.TLS13, Mutual: true, Optional: cluster.TLSMode == core.TLSOptional,
			Check: func(s *secure.Set) error {
				if id, err := peer.NodeOf(s.Own.Leaf); err != nil ||
					id != c.Broker.NodeID && id != peer.AnyNode {
					return fmt.Errorf("the certificate in %s must have the common name node-%d, or node-* if all nodes share it",
						cluster.CertFile, c.Broker.NodeID)
				}
				for _, store := range all.named {
					if err := apart(s, store); err != nil {
						return err
					}
				}
				return apart(s, all.clients)
			}})
		if err != nil {
			return nil, fmt.Errorf("cannot set up TLS between nodes (check the cluster.*-file settings): %w",
				err)
		}
	}
	return all, nil
}

// openForClients opens the files of a listener. If clients may be anonymous, a client CA is the
// listener's only protection, so every client then needs a certificate.
func (c *certificates) openForClients(config *core.Config, login core.LoginMode, o secure.Options) (*secure.Store, error) {
	o.MinVersion, o.Name = config.TLS.MinVersion, config.TLS.ClientName
	o.Mutual = (login == core.LoginNone || login == core.LoginOptional) && o.CAFile != "" && !o.Optional
	o.Check = func(s *secure.Set) error { return apart(s, c.nodes) }
	return c.open(o)
}

// apart prevents a client certificate from being accepted as a node certificate.
func apart(s *secure.Set, other *secure.Store) error {
	if other != nil && s.SharesCA(other.Current()) {
		return errors.New("cluster.ca-file and tls.client-ca-file contain the same CA: use a separate CA for nodes")
	}
	return nil
}

func (c *certificates) open(o secure.Options) (*secure.Store, error) {
	store, err := secure.Open(o)
	c.watched = append(c.watched, &watchedStore{Store: store, file: o.CertFile})
	return store, err
}

// watch reloads the files from time to time and at SIGHUP.
func (c *certificates) watch(ctx context.Context, audit core.Auditor) {
	if len(c.watched) == 0 {
		return
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	go func() {
		defer signal.Stop(hangups)
		for {
			for _, w := range c.watched {
				c.reload(w, audit)
			}
			select {
			case <-ctx.Done():
				return
			case <-hangups:
			case <-time.After(reloadEvery):
			}
		}
	}()
}

func (c *certificates) reload(w *watchedStore, audit core.Auditor) {
	changed, err := w.Reload()
	leaf := w.Current().Own.Leaf
	event := core.AuditEvent{Event: core.AuditCertificate, Object: "file:" + w.file}
	before := w.failure
	w.failure = ""
	if err != nil {
		c.failures.Add(1)
		w.failure = err.Error()
	}
	switch {
	case changed:
		c.log.Info("reloaded the TLS files", "file", w.file, "expires", leaf.NotAfter)
		event.Outcome, event.Detail = core.AuditOK, "serial "+leaf.SerialNumber.Text(16)
		audit.Record(event)
	case err != nil && w.failure != before:
		c.log.Error("cannot reload the TLS files; keeping the previous certificates", "error", w.failure)
		event.Outcome, event.Detail = core.AuditFailed, w.failure
		audit.Record(event)
	}
	if first := w.Current().Expiring(expiryWarning, time.Now()); first != nil &&
		time.Since(w.warned) > core.Day {
		w.warned = time.Now()
		c.log.Warn("a certificate expires soon", "file", w.file, "expires", first.NotAfter,
			"subject", first.Subject.String())
	}
}

// left is the time until the first certificate expires; 0 without any.
func (c *certificates) left() (least time.Duration) {
	for i, w := range c.watched {
		if left := time.Until(w.Current().FirstToExpire().NotAfter); i == 0 || left < least {
			least = left
		}
	}
	return least
}

// expiring reports whether a certificate is close enough to its expiry to raise an alert.
func (c *certificates) expiring() bool {
	return slices.ContainsFunc(c.watched, func(w *watchedStore) bool {
		return w.Current().Expiring(expiryAlert, time.Now()) != nil
	})
}

// expired reports whether a certificate that the node presents is no longer valid.
func (c *certificates) expired() bool {
	return slices.ContainsFunc(c.watched, func(w *watchedStore) bool { return w.Current().Expired(time.Now()) })
}
