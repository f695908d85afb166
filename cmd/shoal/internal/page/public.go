//go:build !js

package page

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"

	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/acme/autocert"
	"golang.org/x/net/netutil"
)

// LetsEncrypt is the directory of the usual ACME server.
const LetsEncrypt = autocert.DefaultACMEDirectory

const maxConns = 4096 // to a Domain at the same time

// PassSockets passes WebSockets on to the peer that listens at addr (host:port), so tabs need only the page's port.
// What goes through them is encrypted between the tab and that peer.
func (h *Handler) PassSockets(addr string) {
	h.sockets.Store(&httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL = &url.URL{Scheme: "http", Host: addr, Path: "/"} },
		Transport: &http.Transport{DisableKeepAlives: true, ResponseHeaderTimeout: askTime}, // and no HTTP_PROXY
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) {
			http.Error(w, "the peer behind this page doesn't answer", http.StatusBadGateway)
		},
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
	})
}

// passSocket serves a request if it is for a WebSocket, and reports whether it was.
func (h *Handler) passSocket(w http.ResponseWriter, r *http.Request) bool {
	to := h.sockets.Load()
	if to == nil || !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return false
	}
	to.ServeHTTP(w, r)
	return true
}

// Domain is a name under which this machine serves https.
type Domain struct {
	Name   string
	Listen string       // host:port; the ACME server and browsers must get there by port 443 of Name
	ACME   string       // the URL of an ACME server's directory; its terms are accepted
	Dir    string       // for certificates and the account's key
	Log    *slog.Logger // gets failed handshakes; may be nil
}

// ErrNoCertificate is wrapped by Domain.Serve.
var ErrNoCertificate = errors.New("got no certificate")

// Serve serves h with a certificate, and renews that in time. It returns once it has one. The ACME server checks the
// name on the same port (TLS-ALPN-01), so port 80 stays closed.
func (d Domain) Serve(ctx context.Context, h http.Handler) (*Server, error) {
	directory, err := url.Parse(d.ACME)
	if err != nil {
		return nil, err
	}
	certs := &autocert.Manager{Prompt: autocert.AcceptTOS, HostPolicy: autocert.HostWhitelist(d.Name),
		Client: &acme.Client{DirectoryURL: d.ACME, UserAgent: "shoal"},
		Cache:  autocert.DirCache(filepath.Join(d.Dir, url.QueryEscape(directory.Host)))} // a test's is no real one
	l, err := net.Listen("tcp", d.Listen)
	if err != nil {
		return nil, err
	}
	s, log := &Server{listener: l}, cmp.Or(d.Log, slog.New(slog.DiscardHandler))
	s.http = http.Server{Handler: h, ReadHeaderTimeout: headerTime, ReadTimeout: readTime, WriteTimeout: writeTime,
		IdleTimeout: idleTime, MaxHeaderBytes: maxHeader, TLSConfig: certs.TLSConfig(),
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug)} // scanners fail handshakes all day
	s.served.Go(func() { s.http.ServeTLS(netutil.LimitListener(l, maxConns), "", "") }) // ends with Close

	// autocert would wait for the first visitor, who would get the error. It gives up by itself after five minutes.
	got := make(chan error, 1)
	go func() {
		_, err := certs.GetCertificate(&tls.ClientHelloInfo{ServerName: d.Name,
			CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}})
		got <- err
	}()
	select {
	case err = <-got:
		if err == nil {
			return s, nil
		}
		err = fmt.Errorf("%w for %s from %s (%w)", ErrNoCertificate, d.Name, directory.Host, err)
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	s.Close()
	return nil, err
}
