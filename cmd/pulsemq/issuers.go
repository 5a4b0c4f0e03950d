package main

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/pulsemq/pulsemq/admin/spec/yamlfile"
	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/login"
	"github.com/pulsemq/pulsemq/netio/secure"
)

// issuerKeys are the oidc.* settings that each entry of oidc.extra-issuers-file can have.
var issuerKeys = []string{"issuer", "audience", "audience-claim", "keys-url", "keys-file",
	"ca-file", "name-claim", "groups-claim", "required-claims"}

// addExtraIssuers reads oidc.extra-issuers-file, if it is set.
func addExtraIssuers(logins *login.Authenticator, path string, log *slog.Logger) error {
	if path == "" {
		return nil
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var issuers map[string]map[string]yaml.Node
	decoder := yaml.NewDecoder(strings.NewReader(yamlfile.Text(data)))
	if err := decoder.Decode(&issuers); err != nil && err != io.EOF {
		return fmt.Errorf("the file must map each issuer's name to its settings: %w", err)
	}
	if decoder.Decode(new(any)) != io.EOF {
		return errors.New("the file must contain only one YAML document")
	}
	for _, name := range slices.Sorted(maps.Keys(issuers)) {
		if err := addIssuer(logins, name, issuers[name], log); err != nil {
			return fmt.Errorf("issuer %s: %w", core.Quote(name), err)
		}
	}
	return nil
}

// addIssuer validates an entry with the rules and defaults of the oidc.* settings.
func addIssuer(logins *login.Authenticator, name string, entry map[string]yaml.Node,
	log *slog.Logger) error {
	var settings []core.Setting
	for _, key := range slices.Sorted(maps.Keys(entry)) {
		if !slices.Contains(issuerKeys, key) {
			return fmt.Errorf("unknown setting %s: must be one of %s", core.Quote(key),
				strings.Join(issuerKeys, ", "))
		}
		node := entry[key]
		if node.Kind == yaml.AliasNode { // issuers often share an audience
			node = *node.Alias
		}
		value, err := config.ValueOf("oidc."+key, &node)
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		settings = append(settings, core.Setting{Key: "oidc." + key, Value: value})
	}
	// No oidc.* setting depends on the machine.
	c, faults := core.ParseConfig(settings, core.Machine{CPUs: 1, MemoryBytes: core.GiB})
	if faults != nil {
		return faults
	}
	if c.OIDC.Issuer == "" {
		return errors.New("issuer and audience are required")
	}
	issuerCAs, err := secure.ReadPool(c.OIDC.CAFile)
	if err != nil {
		return fmt.Errorf("ca-file: %w", err)
	}
	return logins.AddIssuer(name, c.OIDC, issuerCAs, log)
}
