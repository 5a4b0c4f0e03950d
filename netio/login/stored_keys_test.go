package login

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/login/logintest"
)

// withStoredKeys returns a cache that has stored its issuer's keys in a new directory.
func withStoredKeys(t *testing.T) (_ *keyCache, _ *logintest.Issuer, dir string) {
	a, issuer := withIssuer(t)
	dir = t.TempDir()
	a.StoreKeysIn(dir)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var watching sync.WaitGroup
	watching.Go(func() { a.WatchKeys(ctx) })
	defer watching.Wait()
	defer cancel()
	for keys := a.issuers[0].keys; ; runtime.Gosched() {
		if _, err := os.Stat(keys.file); err == nil {
			return keys, issuer, dir
		} else if ctx.Err() != nil {
			t.Fatal("the keys were not stored:", err)
		}
	}
}

func restartAt(now *time.Time, c core.OIDCConfig, dir string) *Authenticator {
	a := testAuthenticator(c)
	a.now = func() time.Time { return *now }
	a.StoreKeysIn(dir)
	return a
}

func TestStoredKeysServeDuringAnOutageUntilTheyExpire(t *testing.T) {
	keys, issuer, dir := withStoredKeys(t)
	token := issuer.Token("a", 2*keysTTL)
	issuer.Close()
	now := keys.fetched.Add(keysTTL - time.Minute)
	a := restartAt(&now, keys.oidc, dir)
	for _, want := range []string{"accepted", "retriable"} {
		if got := outcome(a, token); got != want {
			t.Errorf("%v after the download, the token is %s, want %s", now.Sub(keys.fetched), got, want)
		}
		now = now.Add(time.Minute)
	}
}

func TestUnsuitableStoredKeysAreIgnored(t *testing.T) {
	for name, change := range map[string]func(k *keyCache) error{
		"another issuer":  func(k *keyCache) error { k.oidc.Issuer += "/other"; return nil },
		"another URL":     func(k *keyCache) error { k.oidc.KeysURL = k.oidc.Issuer + "/other"; return nil },
		"a keys file":     func(k *keyCache) error { k.oidc.KeysFile = "keys.json"; return nil },
		"too old":         func(k *keyCache) error { k.fetched = k.fetched.Add(-keysTTL); return k.store() },
		"from the future": func(k *keyCache) error { k.fetched = k.fetched.Add(time.Hour); return k.store() },
		"all withdrawn":   func(k *keyCache) error { k.known = nil; return k.store() },
		"truncated":       func(k *keyCache) error { return os.Truncate(k.file, 150) },
	} {
		keys, _, dir := withStoredKeys(t)
		now := keys.fetched
		if err := change(keys); err != nil {
			t.Fatal(err)
		}
		if found, _ := restartAt(&now, keys.oidc, dir).issuers[0].keys.cached("", now); len(found) > 0 {
			t.Errorf("%s: %d keys were restored, want none", name, len(found))
		}
	}
}

func TestARestartDropsAWithdrawnKeyIfTheIssuerResponds(t *testing.T) {
	keys, issuer, dir := withStoredKeys(t)
	token, now := issuer.Token("a", time.Hour), keys.fetched
	issuer.Rotate()
	a := restartAt(&now, keys.oidc, dir)
	outcome(a, token) // this may stop waiting for the download
	if a.issuers[0].keys.done == nil {
		t.Fatal("a stored key was trusted without asking the issuer")
	}
	<-a.issuers[0].keys.done
	if outcome(a, token) == "accepted" {
		t.Error("the withdrawn key still works")
	}
}

func TestOldKeysAreRemovedIfNewOnesCannotBeStored(t *testing.T) {
	keys, _, _ := withStoredKeys(t)
	if err := os.Mkdir(keys.file+".new", 0o700); err != nil {
		t.Fatal(err)
	}
	stored := keys.store()
	if _, err := os.Stat(keys.file); stored == nil || !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("storing returned %v and the old file %v, want an error and no file", stored, err)
	}
}
