// Package sasl is the client's side of AUTH, without a connection of its own.
package sasl

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// Ask sends one AUTH and returns its answer.
type Ask func(*proto.AuthRequest) (*proto.AuthResponse, error)

// Login logs a connection in and returns the last answer. Many connections may use it at a time.
type Login func(context.Context, Ask) (*proto.AuthResponse, error)

// Secret logs in as a user by SCRAM-SHA-256. secret is asked for each login.
func Secret(user string, secret func(context.Context) (string, error)) Login {
	return func(ctx context.Context, ask Ask) (*proto.AuthResponse, error) {
		text, err := secret(ctx)
		if err != nil {
			return nil, fmt.Errorf("get the secret: %w", err)
		}
		return converse(user, text, rand.Text(), ask)
	}
}

// Token logs in with a bearer token. token is asked for each login.
func Token(token func(context.Context) (string, error)) Login {
	return func(ctx context.Context, ask Ask) (*proto.AuthResponse, error) {
		text, err := token(ctx)
		if err != nil {
			return nil, fmt.Errorf("get the token: %w", err)
		}
		return ask(&proto.AuthRequest{Mechanism: proto.MechanismBearer, Data: []byte(text)})
	}
}

// The length of a secret. Its verifier takes few iterations, so it has to be hard to guess.
const (
	secretBytesMin = 20
	secretBytesMax = 512
)

// Verifier is what a broker keeps in place of a secret.
func Verifier(secret string, salt []byte) (*proto.AccessSecret, error) {
	if len(secret) < secretBytesMin || len(secret) > secretBytesMax ||
		strings.ContainsFunc(secret, func(c rune) bool { return c < ' ' || c > '~' }) {
		return nil, fmt.Errorf("a secret has %d to %d printable characters of ASCII",
			secretBytesMin, secretBytesMax)
	}
	k, err := deriveKeys(secret, salt, proto.ScramIterations)
	return &proto.AccessSecret{Salt: salt, StoredKey: k.stored, ServerKey: k.server}, err
}
