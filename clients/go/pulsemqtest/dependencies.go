//go:build pulsemq_dependencies

package pulsemqtest

// This file is never compiled, but go mod tidy and go mod vendor read it. They add the broker's
// dependencies to the application's module, so that a test can build the broker offline.
import _ "github.com/pulsemq/pulsemq/cmd/pulsemq"
