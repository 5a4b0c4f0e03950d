package core

import (
	"strings"
	"testing"
)

func TestPortsOffLoopbackRequireAuthentication(t *testing.T) {
	for settings, want := range map[string]struct{ ports, named LoginMode }{
		"":                                         {LoginAuto, LoginAuto},
		"network.host=localhost admin.host=::1":    {LoginAuto, LoginAuto},
		"kafka.host=0.0.0.0 kafka.port=off":        {LoginAuto, LoginAuto},
		"network.host=0.0.0.0":                     {LoginRequired, LoginRequired},
		"network.host=mq.example":                  {LoginRequired, LoginRequired},
		"kafka.host=::":                            {LoginRequired, LoginRequired},
		"admin.host=10.0.0.1":                      {LoginRequired, LoginRequired},
		"l.a.host=0.0.0.0":                         {LoginAuto, LoginRequired},
		"l.a.host=0.0.0.0 l.a.login=none":          {LoginAuto, LoginNone},
		"network.host=0.0.0.0 security.login=none": {LoginNone, LoginNone},
		"network.host=:: network.plaintext=true":   {LoginRequired, LoginRequired},
		"admin.host=0.0.0.0 admin.anonymous=all":   {LoginRequired, LoginRequired},
	} {
		c, errs := parseWords("l.a.port=1 " + settings)
		if errs != nil {
			t.Fatalf("%s: %v", settings, errs)
		}
		if ports, named := c.LoginMode(), c.NamedListeners()[0].Login; ports != want.ports || named != want.named {
			t.Errorf("%s: the login modes are %v and %v, want %v", settings, ports, named, want)
		}
	}
}

func TestAuthenticationRequiresNodeCertificates(t *testing.T) {
	const certificates = "cluster.cert-file=c cluster.key-file=k cluster.ca-file=ca"
	for settings, valid := range map[string]bool{
		"":                        false, // the first user turns authentication on
		"security.login=required": false,
		"security.login=optional": false,
		"security.login=none l.a.port=1 l.a.login=required":  false,
		"security.login=none tls.cert-file=c tls.key-file=k": false,
		"security.login=none":                                true,
		"cluster.listen=127.0.0.1:9091":                      true,
		"network.plaintext=true":                             true,
		certificates:                                         true,
		certificates + " cluster.tls-mode=optional":          true,
	} {
		_, errs := parseWords("cluster.listen=10.0.0.1:9091 " + settings)
		if valid != (errs == nil) || !valid && !strings.Contains(errs.Error(), "could pose as a node") {
			t.Errorf("%s: got %v, want valid=%v", settings, errs, valid)
		}
	}
}
