// Package security holds the tests of TLS, logins, rights and audit that need real brokers. Each
// starts its own, on loopback.
package security
