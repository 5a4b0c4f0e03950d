// Package sasl implements the client side of AUTH. The caller provides the connection.
package sasl

import (
	"cmp"
	"context"
	"crypto/pbkdf2"
	"crypto/rand"
	"errors"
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
	return NextVerifier(secret, &proto.AccessSecret{Salt: salt})
}

// NextVerifier is Verifier for a password that is to be valid at the same time as an old one. It
// reuses the old password's salts and iteration counts, because a client is sent only one salt.
func NextVerifier(secret string, old *proto.AccessSecret) (*proto.AccessSecret, error) {
	if len(secret) < secretBytesMin || len(secret) > secretBytesMax ||
		strings.ContainsFunc(secret, func(c rune) bool { return c < ' ' || c > '~' }) {
		return nil, fmt.Errorf("a password must be %d to %d printable ASCII characters",
			secretBytesMin, secretBytesMax)
	}
	known := old.AllVerifiers()
	if len(known) == 0 {
		return nil, errors.New("a verifier needs a salt")
	}
	next := new(proto.AccessSecret)
	for _, mechanism := range []string{proto.MechanismSCRAM, proto.MechanismSCRAM512} {
		like := cmp.Or(old.Verifier(mechanism), &known[0])
		if err := checkIterations(int(like.Iterations)); err != nil {
			return nil, err
		}
		newHash := proto.ScramHash(mechanism)
		salted, err := pbkdf2.Key(newHash, secret, like.Salt, int(like.Iterations), newHash().Size())
		if err != nil {
			return nil, err
		}
		v := proto.AccessVerifier{Mechanism: mechanism, Iterations: like.Iterations, Salt: like.Salt}
		v.SetKeys(salted)
		next.SetVerifier(v)
	}
	return next, nil
}
