// Package sasl implements the client side of AUTH. The caller provides the connection.
package sasl

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// Ask sends one AUTH request and returns its response.
type Ask func(*proto.AuthRequest) (*proto.AuthResponse, error)

// Login authenticates a connection and returns the last response. It is safe for concurrent use.
type Login func(context.Context, Ask) (*proto.AuthResponse, error)

// Secret authenticates a user with SCRAM-SHA-256. It calls secret for the password each time.
func Secret(user string, secret func(context.Context) (string, error)) Login {
	return func(ctx context.Context, ask Ask) (*proto.AuthResponse, error) {
		text, err := secret(ctx)
		if err != nil {
			return nil, fmt.Errorf("cannot get the password: %w", err)
		}
		return converse(user, text, rand.Text(), ask)
	}
}

// Token authenticates with a bearer token. It calls token each time.
func Token(token func(context.Context) (string, error)) Login {
	return func(ctx context.Context, ask Ask) (*proto.AuthResponse, error) {
		text, err := token(ctx)
		if err != nil {
			return nil, fmt.Errorf("cannot get the token: %w", err)
		}
		return ask(&proto.AuthRequest{Mechanism: proto.MechanismBearer, Data: []byte(text)})
	}
}

// The allowed length of a password. The verifier uses few iterations, so the password must be hard
// to guess.
const (
	secretBytesMin = 20
	secretBytesMax = 512
)

// Verifier returns the SCRAM verifier that a broker stores instead of the password.
func Verifier(secret string, salt []byte) (*proto.AccessSecret, error) {
	if len(secret) < secretBytesMin || len(secret) > secretBytesMax ||
		strings.ContainsFunc(secret, func(c rune) bool { return c < ' ' || c > '~' }) {
		return nil, fmt.Errorf("a password must be %d to %d printable ASCII characters",
			secretBytesMin, secretBytesMax)
	}
	k, err := deriveKeys(secret, salt, proto.ScramIterations)
	return &proto.AccessSecret{Salt: salt, StoredKey: k.stored, ServerKey: k.server}, err
}
