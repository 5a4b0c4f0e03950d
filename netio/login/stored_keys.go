package login

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// storedKeys is the content of the file that keeps an issuer's public keys across restarts.
type storedKeys struct {
	Source  string            `json:"source"`
	Fetched time.Time         `json:"fetched"`
	Keys    []json.RawMessage `json:"keys"`
}

// StoreKeysIn loads the signing keys that an earlier run stored in a directory, and makes WatchKeys store the
// keys that it downloads there. Call it after AddIssuer, and before the authenticator is used.
func (a *Authenticator) StoreKeysIn(dir string) {
	for _, t := range a.issuers {
		k := t.keys
		if k.oidc.KeysFile != "" {
			continue
		}
		name := "oidc-keys"
		if t.prefix != "" {
			name += "-" + strings.TrimSuffix(t.prefix, ":")
		}
		k.file = filepath.Join(dir, name+".json")
		if err := k.restore(a.now()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			k.log.Warn("ignoring the stored signing keys of oidc.issuer", "issuer", k.oidc.Issuer,
				"file", k.file, "error", err.Error())
		}
	}
}

// source identifies the issuer and the URL of its keys. It is a hash, because a URL can contain a password.
func (k *keyCache) source() string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q", k.oidc.Issuer, k.oidc.KeysURL)))
}

// restore loads the stored keys. They keep their age, so restarts don't extend keysTTL.
func (k *keyCache) restore(now time.Time) error {
	content, err := os.ReadFile(k.file)
	if err != nil {
		return err
	}
	var stored storedKeys
	if err := json.Unmarshal(content, &stored); err != nil {
		return err
	}
	age := now.Sub(stored.Fetched)
	switch {
	case stored.Source != k.source():
		return errors.New("they belong to another issuer or keys URL")
	case age < 0:
		return errors.New("their download time is in the future")
	case age >= keysTTL:
		return nil
	}
	for _, raw := range stored.Keys {
		key, err := parseKey(raw)
		if err != nil {
			k.known = nil
			return err
		}
		k.known = append(k.known, key)
	}
	k.fetched, k.restored = now.Add(-age), true // unlike the stored time, this one follows the monotonic clock
	return nil
}

// storeChanges stores the keys after each download until ctx is canceled. Logins never wait for the disk.
func (k *keyCache) storeChanges(ctx context.Context) {
	for failing := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-k.changed:
		}
		err := k.store()
		if err != nil && !failing {
			k.log.Warn("cannot store the signing keys of oidc.issuer", "issuer", k.oidc.Issuer, "error", err.Error())
		}
		failing = err != nil
	}
}

// store replaces the file. If that fails, it removes the old file, which may have a key that has been withdrawn.
func (k *keyCache) store() error {
	content, err := k.encode()
	if err == nil {
		err = replaceFile(k.file, content)
	}
	if err != nil {
		_ = os.Remove(k.file) // the first error says more
	}
	return errors.Join(err, core.SyncPath(filepath.Dir(k.file)))
}

func (k *keyCache) encode() ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	stored := storedKeys{Source: k.source(), Fetched: k.fetched}
	for _, key := range k.known {
		raw, err := key.MarshalJSON()
		if err != nil {
			return nil, err
		}
		stored.Keys = append(stored.Keys, raw)
	}
	return json.Marshal(stored)
}

func replaceFile(path string, content []byte) error {
	temporary := path + ".new"
	if err := os.WriteFile(temporary, content, 0o600); err != nil {
		return err
	}
	if err := core.SyncPath(temporary); err != nil {
		return err
	}
	return os.Rename(temporary, path)
}
