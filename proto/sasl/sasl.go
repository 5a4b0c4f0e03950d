// Package sasl is the client's side of AUTH, without a connection of its own.
package sasl

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/xdg-go/scram"

	"github.com/pulsemq/pulsemq/proto"
)

// iterationsMax bounds the work that a broker can ask of a client.
const iterationsMax = 1 << 16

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
		client, err := scram.SHA256.NewClientUnprepped(user, text, "")
		if err != nil {
			return nil, err
		}
		return converse(client.WithMinIterations(proto.ScramIterations).NewConversation(), ask)
	}
}

func converse(c *scram.ClientConversation, ask Ask) (*proto.AuthResponse, error) {
	answer := new(proto.AuthResponse)
	for _, mechanism := range []string{proto.MechanismSCRAM, ""} {
		message, err := c.Step(string(answer.Data))
		if err != nil {
			return nil, fmt.Errorf("the broker's challenge: %w", err)
		}
		answer, err = ask(&proto.AuthRequest{Mechanism: mechanism, Data: []byte(message)})
		if err != nil {
			return nil, err
		}
		for field := range strings.SplitSeq(string(answer.Data), ",") {
			if n, _ := strconv.Atoi(strings.TrimPrefix(field, "i=")); n > iterationsMax {
				return nil, fmt.Errorf("the broker asks for %d iterations; allowed are %d", n,
					iterationsMax)
			}
		}
	}
	if _, err := c.Step(string(answer.Data)); err != nil || !c.Valid() || !answer.Done {
		return nil, errors.New("the broker has not proved that it knows the user")
	}
	return answer, nil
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
	client, err := scram.SHA256.NewClientUnprepped("", secret, "")
	if err != nil {
		return nil, err
	}
	keys, err := client.GetStoredCredentialsWithError(
		scram.KeyFactors{Salt: string(salt), Iters: proto.ScramIterations})
	return &proto.AccessSecret{Salt: salt, StoredKey: keys.StoredKey,
		ServerKey: keys.ServerKey}, err
}
