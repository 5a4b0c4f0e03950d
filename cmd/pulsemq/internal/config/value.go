package config

import (
	"errors"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"go.yaml.in/yaml/v3"
)

// ValueOf returns a setting's YAML value as a variable or --set would spell it.
func ValueOf(key string, node *yaml.Node) (string, error) {
	switch d := domainOf(key); {
	case isNull(node):
		return "", errors.New("has no value")
	case node.Kind == yaml.ScalarNode && (d.Kind == core.KindBool || d.Kind == core.KindChoice):
		return strings.ToLower(node.Value), nil // YAML files often spell them FALSE or INFO
	case node.Kind == yaml.ScalarNode:
		return node.Value, nil
	case node.Kind != yaml.SequenceNode || d.Kind != core.KindBackoff && !strings.HasPrefix(d.Noun, "list of "):
		// An alias could stand for millions of nodes.
		return "", errors.New("must be a single value, not a list or an alias")
	case len(node.Content) == 0 && d.Auto:
		return "auto", nil
	}
	var items []string
	for _, item := range node.Content {
		if item.Kind != yaml.ScalarNode || isNull(item) || strings.Contains(item.Value, ",") {
			return "", errors.New("each item of the list must be a single value without commas")
		}
		items = append(items, item.Value)
	}
	return strings.Join(items, ","), nil
}

func isNull(node *yaml.Node) bool { return node.Kind == yaml.ScalarNode && node.Tag == "!!null" }

// keysNear returns all settings, including those of the listener that key names, if any.
func keysNear(key string) []core.Key {
	listener, _, _ := strings.Cut(strings.TrimPrefix(key, core.ListenerPrefix), ".")
	return append(core.Keys(), core.ListenerKeys(listener)...)
}

// domainOf returns the values that a setting accepts, or the zero Domain for an unknown setting.
func domainOf(key string) core.Domain {
	for _, k := range keysNear(key) {
		if k.Name == key {
			return k.Domain
		}
	}
	return core.Domain{}
}

// isSection reports whether key is a group of settings, such as network.
func isSection(key string) bool {
	return slices.ContainsFunc(keysNear(key), func(k core.Key) bool { return strings.HasPrefix(k.Name, key+".") })
}
