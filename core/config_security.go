package core

import (
	"net"
	"net/netip"
	"net/url"
	"strings"
)

// TLSConfig configures the broker's certificate and the CAs that it trusts. Settings are printed,
// so they name files and never contain secrets. An empty file name means not set.
type TLSConfig struct {
	CertFile, KeyFile string
	Mode              TLSMode
	CAFile            string
	MinVersion        TLSVersion
	ClientCAFile      string
	ClientCRLFile     string
	ClientName        CertificateName
}

// Enabled reports whether the client ports use TLS.
func (c *TLSConfig) Enabled() bool { return c.CertFile != "" }

// SecurityConfig configures authentication.
type SecurityConfig struct {
	Login     LoginMode
	AdminFile string
	AdminPort AdminProtection

	MetricsTokenFile string
	StopSchedules    bool
}

// OIDCConfig configures which bearer tokens are accepted. Without an issuer, none are.
type OIDCConfig struct {
	Issuer                    string
	Audience, AudienceClaim   string
	KeysURL, KeysFile, CAFile string
	NameClaim, GroupsClaim    string
	RequiredClaims            string // NAME=VALUE, separated by commas
	ExtraIssuersFile          string

	// These fields configure single sign-on for the console.
	ConsoleClientID, ConsoleSecretFile string
	ConsoleScopes                      string
	ConsoleToken                       ConsoleToken
}

// ListsAudience reports whether a value is in the setting oidc.audience. It also compares the whole
// setting, because an audience can contain a comma.
func ListsAudience(setting, value string) bool {
	for audience := range strings.SplitSeq(setting, ",") {
		if value != "" && value == strings.TrimSpace(audience) {
			return true
		}
	}
	return value != "" && value == setting
}

// AuditConfig configures the location and retention of the audit log.
type AuditConfig struct {
	Dir      string // if empty, "audit" in the data directory
	FileSize Size
	Files    int
}

// The types of choice settings. Each value is an index into its key's Choices.
type (
	TLSMode         = int
	TLSVersion      = int
	CertificateName = int
	LoginMode       = int
	AdminProtection = int
	ConsoleToken    = int
)

// The values of oidc.console-token.
const (
	ConsoleIDToken ConsoleToken = iota
	ConsoleAccessToken
)

// The values of tls.mode and cluster.tls-mode.
const (
	TLSRequired TLSMode = iota
	TLSOptional
)

// The values of tls.min-version.
const (
	TLS12 TLSVersion = iota
	TLS13
)

// The values of tls.client-name.
const (
	CertificateCN CertificateName = iota
	CertificateDNS
	CertificateURI
)

// The values of security.login.
const (
	LoginAuto LoginMode = iota
	LoginRequired
	LoginNone
	LoginOptional
)

// The values of security.admin-port.
const (
	AdminAuto AdminProtection = iota
	AdminProtected
	AdminOpen
)

// LoginMode returns security.login, treating auto as required if an authentication method is
// configured. If the result is still auto, the mode depends on whether any users exist.
func (c *Config) LoginMode() LoginMode {
	if c.Security.Login == LoginAuto &&
		(c.TLS.ClientCAFile != "" || c.OIDC.Issuer != "" || c.Security.AdminFile != "") {
		return LoginRequired
	}
	return c.Security.Login
}

// AdminProtected reports whether the admin port uses the client port's TLS and authentication.
func (c *Config) AdminProtected() bool {
	return c.Security.AdminPort == AdminProtected ||
		c.Security.AdminPort == AdminAuto && !HostIsLoopback(c.Admin.Host)
}

// Reachable reports whether clients on other machines can connect.
func (c *Config) Reachable() bool {
	return !HostIsLoopback(c.Network.Host) ||
		c.Kafka.Port != KafkaOff && !HostIsLoopback(c.Kafka.Host)
}

// Confidential reports whether passwords and tokens may be sent as they are: over TLS, within one
// machine, or on a network that the operator has declared trusted.
func (c *Config) Confidential() bool {
	return c.TLS.Enabled() || c.PlaintextTrusted()
}

// PlaintextTrusted is like Confidential for a connection to network.port or kafka.port without TLS.
func (c *Config) PlaintextTrusted() bool { return !c.Reachable() || c.Network.Plaintext }

// NodesExposed reports whether other machines can reach the cluster port without TLS, and the
// operator has not declared that intentional.
func (c *Config) NodesExposed() bool {
	host, _, _ := net.SplitHostPort(c.Cluster.Listen)
	return c.Cluster.Enabled() && !HostIsLoopback(host) && !c.Network.Plaintext &&
		(c.Cluster.CertFile == "" || c.Cluster.TLSMode == TLSOptional)
}

// HostIsLoopback reports whether only this machine reaches a listener on host.
func HostIsLoopback(host string) bool {
	addr, err := netip.ParseAddr(host)
	return err == nil && addr.IsLoopback() || host == "localhost"
}

// IssuerURLProblem returns the reason why keys must not be fetched from a URL, or "".
func IssuerURLProblem(text string) string {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.User != nil ||
		u.Scheme != "https" && (u.Scheme != "http" || !HostIsLoopback(u.Hostname())) {
		return "must be an https:// URL, or an http:// URL on a loopback address"
	}
	return ""
}

func textProblem(text string) string {
	return require(text != "" && !strings.ContainsAny(text, "\x00\n"), "must be a single, non-empty line")
}

func requiredClaimsProblem(text string) string {
	for pair := range strings.SplitSeq(text, ",") {
		if name, value, _ := strings.Cut(strings.TrimSpace(pair), "="); name == "" || value == "" {
			return "must be NAME=VALUE pairs separated by commas"
		}
	}
	return textProblem(text)
}

var (
	fileDomain    = textOrAuto("path", textProblem)
	urlDomain     = textOrAuto("URL", IssuerURLProblem)
	loginDomain   = choiceOf("auto", "required", "none", "optional")
	tlsModeDomain = choiceOf("required", "optional")
	claimDomain   = Domain{Kind: KindText, Noun: "name", Check: textProblem}
)

func choiceOf(words ...string) Domain { return Domain{Kind: KindChoice, Choices: words} }

var securityKeys = []Key{
	{"tls.cert-file", "auto", fileDomain,
		"PEM file with the broker's certificate and chain. When this is set, the client ports use TLS. All TLS files are reloaded every 10 seconds and on SIGHUP. `auto` means no TLS.",
		func(c *Config) any { return &c.TLS.CertFile }},
	{"tls.key-file", "auto", fileDomain,
		"PEM file with the private key for tls.cert-file. `auto` means not set.",
		func(c *Config) any { return &c.TLS.KeyFile }},
	{"tls.mode", "required", tlsModeDomain,
		"With `optional`, ports that use tls.cert-file also accept connections without TLS. Use it only while you [turn on TLS](operations/enable-security.md).",
		func(c *Config) any { return &c.TLS.Mode }},
	{"tls.ca-file", "auto", fileDomain,
		"PEM file with the CAs that the HTTP API trusts when it connects to other brokers. Each broker's certificate (tls.cert-file) must be signed by one of these CAs. `auto` uses the system's CAs.",
		func(c *Config) any { return &c.TLS.CAFile }},
	{"tls.min-version", "1.2", choiceOf("1.2", "1.3"),
		"Minimum TLS version that the broker accepts.",
		func(c *Config) any { return &c.TLS.MinVersion }},
	{"tls.client-ca-file", "auto", fileDomain,
		"PEM file with the CAs that sign client certificates. A client with such a certificate authenticates as cert:NAME. With security.login=none or optional, every client must present one. `auto` means no client certificates.",
		func(c *Config) any { return &c.TLS.ClientCAFile }},
	{"tls.client-crl-file", "auto", fileDomain,
		"PEM file with certificate revocation lists, each signed by a CA in tls.client-ca-file. `auto` means no revocation checks.",
		func(c *Config) any { return &c.TLS.ClientCRLFile }},
	{"tls.client-name", "cn", choiceOf("cn", "dns", "uri"),
		"Which field of a client certificate identifies the client: the common name, or the certificate's only DNS or URI subject alternative name.",
		func(c *Config) any { return &c.TLS.ClientName }},

	{"security.login", "auto", loginDomain,
		"Whether clients must authenticate and have permissions. `auto` is `required` unless network.host, kafka.host and admin.host are all loopback addresses. On loopback, it requires authentication once a user exists, or when tls.client-ca-file, oidc.issuer or security.admin-file is set. Set `none` to run without authentication on purpose. `optional` authenticates the clients that have credentials, and gives the others full access. Use it only while you [turn on authentication](operations/enable-security.md).",
		func(c *Config) any { return &c.Security.Login }},
	{"security.admin-file", "auto", fileDomain,
		"File that contains NAME:PASSWORD. If there is no administrator at startup, the broker creates one with this name and password. `auto` means not set.",
		func(c *Config) any { return &c.Security.AdminFile }},
	{"security.admin-port", "auto", choiceOf("auto", "protected", "open"),
		"How the admin port is secured. `protected` uses the same TLS and authentication as the client port, and `open` uses neither. `auto` is `protected` unless admin.host is a loopback address. If the client port requires credentials, the HTTP API, /config and /debug/pprof always do.",
		func(c *Config) any { return &c.Security.AdminPort }},
	{"security.metrics-token-file", "auto", fileDomain,
		"File with a Bearer token for scraping /metrics without a user account. The token grants no other access and must have at least 20 characters. The file is reread for each scrape. `auto` means not set.",
		func(c *Config) any { return &c.Security.MetricsTokenFile }},
	{"security.stop-unauthorized-schedules", "true", Domain{Kind: KindBool},
		"Skip a cron schedule's runs while the principal that last set it is deleted or disabled, or may not produce to the topic. With `false`, only a deny ACL stops a schedule. Schedules that were set without authentication or over admin.sock have no principal, and keep running. Use the same value on all nodes.",
		func(c *Config) any { return &c.Security.StopSchedules }},

	{"oidc.issuer", "auto", urlDomain,
		"OpenID Connect issuer whose tokens the broker accepts. It must match the tokens' iss claim. `auto` turns token authentication off.",
		func(c *Config) any { return &c.OIDC.Issuer }},
	{"oidc.audience", "auto", textOrAuto("list of names", textProblem),
		"Accepted audiences, separated by commas. A token's aud claim must contain one of them. `auto` means not set.",
		func(c *Config) any { return &c.OIDC.Audience }},
	{"oidc.audience-claim", "aud", claimDomain,
		"Token claim that is compared with oidc.audience. For access tokens without an aud claim, use the claim that identifies the application, such as client_id.",
		func(c *Config) any { return &c.OIDC.AudienceClaim }},
	{"oidc.keys-url", "auto", urlDomain,
		"URL of the issuer's signing keys (JWKS). `auto` reads it from the issuer's discovery document, which must point to the issuer's own host.",
		func(c *Config) any { return &c.OIDC.KeysURL }},
	{"oidc.keys-file", "auto", fileDomain,
		"File with the issuer's signing keys (JWKS), for an issuer that the broker cannot query. The file is reread every 10 minutes and when a token has an unknown key ID. `auto` fetches the keys from the issuer.",
		func(c *Config) any { return &c.OIDC.KeysFile }},
	{"oidc.ca-file", "auto", fileDomain,
		"PEM file with the CAs that sign the issuer's TLS certificate. `auto` uses the system's CAs.",
		func(c *Config) any { return &c.OIDC.CAFile }},
	{"oidc.name-claim", "sub", claimDomain,
		"Token claim that names the user. Its value is the NAME in token:NAME.",
		func(c *Config) any { return &c.OIDC.NameClaim }},
	{"oidc.groups-claim", "groups", claimDomain,
		"Token claim that lists the user's groups, each of which becomes group:NAME. Use dots for a nested claim, as in realm_access.roles. The claims scope and scp are split on spaces. A token can have up to 256 groups.",
		func(c *Config) any { return &c.OIDC.GroupsClaim }},
	{"oidc.required-claims", "auto", textOrAuto("list of NAME=VALUE", requiredClaimsProblem),
		"Claims that every token must have, separated by commas, as in token_use=access. An array claim must contain the given value. `auto` requires none.",
		func(c *Config) any { return &c.OIDC.RequiredClaims }},
	{"oidc.extra-issuers-file", "auto", fileDomain,
		"YAML file with [more issuers](operations/identity-providers.md#several-issuers). Their principals are named token:ISSUER:NAME and group:ISSUER:NAME. The file is read at startup. `auto` means not set.",
		func(c *Config) any { return &c.OIDC.ExtraIssuersFile }},
	{"oidc.console-client-id", "auto", textOrAuto("name", textProblem),
		"Client ID under which the console is registered with the identity provider (oidc.issuer). Setting it enables [single sign-on](operations/identity-providers.md#single-sign-on-for-the-console). `auto` turns single sign-on off.",
		func(c *Config) any { return &c.OIDC.ConsoleClientID }},
	{"oidc.console-secret-file", "auto", fileDomain,
		"File with the client secret for oidc.console-client-id. It is reread each time it is used. `auto` is for a public client, which has no secret.",
		func(c *Config) any { return &c.OIDC.ConsoleSecretFile }},
	{"oidc.console-scopes", "auto", textOrAuto("list of scopes", textProblem),
		"Scopes that the console requests in addition to openid, separated by spaces or commas. `auto` requests profile, email, groups and offline_access if the issuer advertises them. It omits offline_access for Keycloak, which renews tokens without it.",
		func(c *Config) any { return &c.OIDC.ConsoleScopes }},
	{"oidc.console-token", "id", choiceOf("id", "access"),
		"Whether the console authenticates with the user's ID token or access token after single sign-on. An access token must be a JWT.",
		func(c *Config) any { return &c.OIDC.ConsoleToken }},

	{"audit.dir", "auto", textOrAuto("path", pathProblem),
		"Directory for the audit log. `auto` is the `audit` directory inside storage.data-dir.",
		func(c *Config) any { return &c.Audit.Dir }},
	{"audit.file-size", "64MiB", sizeRange(64*KiB, 4*GiB),
		"Size at which the audit log starts a new file.",
		func(c *Config) any { return &c.Audit.FileSize }},
	{"audit.files", "16", Domain{Kind: KindCount, Min: 2, Max: 10_000},
		"Number of audit log files to keep.",
		func(c *Config) any { return &c.Audit.Files }},
}

var securityRelations = []Relation{
	needs("tls.cert-file", "tls.key-file"),
	needs("tls.key-file", "tls.cert-file"),
	needs("tls.client-ca-file", "tls.cert-file"),
	needs("tls.client-crl-file", "tls.client-ca-file"),
	needs("cluster.cert-file", "cluster.key-file"),
	needs("cluster.key-file", "cluster.ca-file"),
	needs("cluster.ca-file", "cluster.cert-file"),
	needs("cluster.crl-file", "cluster.ca-file"),
	nodeCertificatesRelation,
	needs("oidc.issuer", "oidc.audience"),
	needs("oidc.audience", "oidc.issuer"),
	needs("oidc.keys-file", "oidc.issuer"),
	needs("oidc.required-claims", "oidc.issuer"),
	needs("oidc.extra-issuers-file", "oidc.issuer"),
	needs("oidc.console-client-id", "oidc.issuer"),
	needs("oidc.console-secret-file", "oidc.console-client-id"),
	needs("oidc.console-scopes", "oidc.console-client-id"),
	{"oidc.console-client-id", []string{"oidc.audience", "oidc.console-token"},
		"must be listed in oidc.audience, unless oidc.console-token is `access`.",
		func(c *Config) string {
			o := &c.OIDC
			return require(o.ConsoleClientID == "" || o.ConsoleToken == ConsoleAccessToken ||
				ListsAudience(o.Audience, o.ConsoleClientID),
				"ID tokens have this client ID as their audience: add it to oidc.audience, or set oidc.console-token=access")
		}},
	{"oidc.keys-file", []string{"oidc.keys-url"}, "cannot be combined with oidc.keys-url.",
		func(c *Config) string {
			return require(c.OIDC.KeysFile == "" || c.OIDC.KeysURL == "",
				"the keys can have only one source: remove this setting or oidc.keys-url")
		}},
	{"oidc.issuer", []string{"tls.cert-file", "network.host", "kafka.host", "network.plaintext"},
		"requires TLS, a loopback address or network.plaintext, because anyone who intercepts a token can use it.",
		func(c *Config) string {
			return require(c.OIDC.Issuer == "" || c.Confidential(),
				"tokens would be sent unencrypted: set tls.cert-file, or set network.plaintext=true if something else encrypts the traffic")
		}},
}

// needs returns a relation that requires the text setting other to be set whenever name is.
func needs(name, other string) Relation {
	return Relation{name, []string{other}, "requires " + other + ".",
		func(c *Config) string {
			given := func(key string) bool { return load(keys[keyIndex(key)].field(c)).text != "" }
			return require(!given(name) || given(other), "set %s as well, or remove this setting", other)
		}}
}
