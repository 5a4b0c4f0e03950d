package mirror

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core/textfile"
)

const clientName = "pulsectl-mirror"

// SourceConfig says how to connect to the source. The strings after URL, except User and Mechanism,
// name files.
type SourceConfig struct {
	URL           string // kafka://HOST:PORT,... or, with TLS, kafkas://HOST:PORT,...
	CA            string
	Cert, CertKey string
	User          string
	SecretFile    string
	Mechanism     string // for User: one of Mechanisms
	TokenFile     string

	AllowPlaintextToken bool // hosts other than loopback get the token even without TLS
}

// Mechanisms lists the SASL mechanisms for passwords. The first is the default.
var Mechanisms = []string{"scram-sha-256", "scram-sha-512", "plain"}

// Source is a client of the source cluster. It speaks the Kafka protocol.
type Source struct {
	client         *kgo.Client
	seeds          []string
	hasCredentials bool

	isPulseMQ atomic.Bool // known once a topic's settings have been read
}

// NewSource validates the configuration and returns a client, which connects on first use.
func NewSource(c SourceConfig) (*Source, error) {
	seeds, encrypt, err := parseURL(c.URL)
	if err != nil {
		return nil, err
	}
	// The mirror does its own retrying, so that one broker's failure does not hold up a round.
	options := []kgo.Opt{kgo.SeedBrokers(seeds...), kgo.ClientID(clientName),
		kgo.RetryTimeout(2 * time.Second), kgo.MetadataMinAge(time.Second)}
	if encrypt || c.CA != "" || c.Cert != "" {
		config, err := c.tlsConfig()
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.DialTLSConfig(config))
	} else if c.TokenFile != "" && !c.AllowPlaintextToken {
		for _, seed := range seeds {
			if err := checkPlaintextToken(seed); err != nil {
				return nil, err
			}
		}
		options = append(options, kgo.Dialer(dialWithToken))
	}
	if c.User != "" || c.TokenFile != "" {
		mechanism, err := c.mechanism()
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.SASL(mechanism))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return nil, err
	}
	return &Source{client: client, seeds: seeds, hasCredentials: c.User != "" || c.TokenFile != "" || c.Cert != ""}, nil
}

// checkPlaintextToken returns an error unless an address may get a bearer token without TLS.
func checkPlaintextToken(address string) error {
	if pulsemq.IsLoopback(address) {
		return nil
	}
	return fmt.Errorf("%w; connect to %s with kafkas://, or use --from-allow-plaintext-token", pulsemq.ErrPlaintextToken, address)
}

// dialWithToken opens a connection without TLS. It also gets the addresses that the source advertises.
func dialWithToken(ctx context.Context, network, address string) (net.Conn, error) {
	if err := checkPlaintextToken(address); err != nil {
		return nil, err
	}
	const timeout = 10 * time.Second // as with the default dialer
	return (&net.Dialer{Timeout: timeout}).DialContext(ctx, network, address)
}

// Close closes the connections.
func (s *Source) Close() { s.client.Close() }

func parseURL(url string) (seeds []string, encrypt bool, err error) {
	if strings.Contains(url, "@") { // the error must not repeat a password
		return nil, false, errors.New("--from must not contain credentials: use --from-user and --from-secret-file")
	}
	invalid := fmt.Errorf("--from %q: must be kafka://HOST:PORT or, for TLS, kafkas://HOST:PORT, with commas between brokers; if the source is PulseMQ, use its Kafka port", url)
	scheme, list, _ := strings.Cut(url, "://")
	if scheme != "kafka" && scheme != "kafkas" {
		return nil, false, invalid
	}
	for seed := range strings.SplitSeq(list, ",") {
		seed = strings.TrimPrefix(strings.TrimSpace(seed), scheme+"://")
		if !strings.Contains(seed, ":") || strings.HasSuffix(seed, "]") {
			seed += ":9092"
		}
		host, port, err := net.SplitHostPort(seed)
		if n, _ := strconv.Atoi(port); err != nil || host == "" || strings.Contains(host, "/") || n < 1 || n > 65535 {
			return nil, false, invalid
		}
		seeds = append(seeds, seed)
	}
	return seeds, scheme == "kafkas", nil
}

func (c SourceConfig) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{}
	if c.CA != "" {
		text, err := textfile.Read(c.CA)
		if err != nil {
			return nil, fmt.Errorf("--from-ca: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("--from-ca: %s contains no PEM certificate", c.CA)
		}
	}
	if c.Cert == "" {
		return config, nil
	}
	// Each connection rereads the files, so that they can be renewed while a mirror runs.
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := textfile.ReadKeyPair(c.Cert, c.CertKey)
		if err != nil {
			return nil, fmt.Errorf("--from-cert %s with --from-cert-key %s: %w", c.Cert, c.CertKey, err)
		}
		return &pair, nil
	}
	_, err := config.GetClientCertificate(nil)
	return config, err
}

// mechanism returns the SASL mechanism. It rereads the password or token for each connection.
func (c SourceConfig) mechanism() (sasl.Mechanism, error) {
	if c.TokenFile != "" {
		return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
			token, err := pulsemq.FromFile(c.TokenFile)(ctx)
			return oauth.Auth{Token: token}, err
		}), nil
	}
	password := pulsemq.FromFile(c.SecretFile)
	scramAuth := func(ctx context.Context) (scram.Auth, error) {
		secret, err := password(ctx)
		return scram.Auth{User: c.User, Pass: secret}, err
	}
	switch strings.ToLower(c.Mechanism) {
	case "", "scram-sha-256":
		return scram.Sha256(scramAuth), nil
	case "scram-sha-512":
		return scram.Sha512(scramAuth), nil
	case "plain":
		return plain.Plain(func(ctx context.Context) (plain.Auth, error) {
			secret, err := password(ctx)
			return plain.Auth{User: c.User, Pass: secret}, err
		}), nil
	}
	return nil, fmt.Errorf("--from-sasl %q: must be one of %s", c.Mechanism, strings.Join(Mechanisms, ", "))
}

// explain adds the likely remedy to a failure to talk to the source.
func (s *Source) explain(err error) error {
	_, untrusted := errors.AsType[x509.UnknownAuthorityError](err)
	hint := ""
	switch {
	case untrusted:
		hint = "; use --from-ca to trust the source's CA"
	case errors.Is(err, kerr.SaslAuthenticationFailed), errors.Is(err, kerr.UnsupportedSaslMechanism):
		hint = "; check --from-user, --from-secret-file and --from-sasl"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF),
		strings.Contains(err.Error(), "correlation ID mismatch"): // the native port's response
		hint = "; check that this is a Kafka port, and whether it needs TLS (kafkas://) or a password (--from-user)"
	}
	return fmt.Errorf("cannot read from the source %s: %w%s", strings.Join(s.seeds, ","), err, hint)
}
