//go:build unix

package e2e

import (
	"net"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"

	"shoal/peer"
)

func TestPublicFlagsAreChecked(t *testing.T) {
	const nowhere = "--acme https://127.0.0.1:1/" // should a check be missing
	file := writeRun(t, smallRun(6))
	for line, want := range map[string]string{
		"relay --domain https://example.org " + nowhere:                        "give only a name",
		"relay --domain 192.0.2.10 " + nowhere:                                 "give only a name",
		"relay --domain example.org:8443 " + nowhere:                           "give only a name",
		"relay --domain example.org --page-url https://example.org " + nowhere: "give only one",
		"relay --domain example.org --acme http://127.0.0.1:1/":                "not an https address",
		"relay " + nowhere:                    "only for --domain",
		"relay --page 127.0.0.1:0":            "add --page-url",
		"relay --page-url http://example.org": "only by https",
		"up " + file + " --page 127.0.0.1:0 --page-url https://example.org/run/": "nothing may follow the host",
		"up " + file + " --page none --domain example.org " + nowhere:            "--page none turns the page off",
	} {
		code, _, stderr := command(t, append(strings.Fields(line), "--listen", "127.0.0.1:0")...)
		if code != exitWrongInput || !strings.Contains(stderr, want) {
			t.Errorf("shoal %s: exit code %d, stderr %q, want %q", line, code, stderr, want)
		}
	}
}

// A proxy needs to know only the page's port. The printed address is the proxy's, and a peer joins through it alone.
func TestOwnProxy(t *testing.T) {
	parallel(t)
	const steps = 6
	known := make(chan struct{})
	var inner *url.URL
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		<-known
		r.SetURL(inner)
	}})
	defer proxy.Close()
	up := startProgram(t, "up", writeRun(t, smallRun(steps)), "--peers", "2", "--listen", "127.0.0.1:0",
		"--page", "127.0.0.1:0", "--page-url", proxy.URL)
	l, err := peer.ParseLink(up.line(t, "shoal:"))
	if err != nil {
		t.Fatal(err)
	}
	up.line(t, "or in a browser: "+proxy.URL+"/#"+l.Code())
	local, _, _ := strings.Cut(strings.TrimPrefix(up.line(t, "or in a browser: "), "or in a browser: "), "#")
	inner, _ = url.Parse(local)
	close(known)
	_, port, _ := net.SplitHostPort(proxy.Listener.Addr().String())
	l.Addrs = slices.DeleteFunc(l.Addrs, func(a string) bool { return a != "/ip4/127.0.0.1/tcp/"+port+"/ws" })
	ends(t, undisturbed(t, steps), startProgram(t, "join", l.String(), "--listen", "127.0.0.1:0"), up)
}
