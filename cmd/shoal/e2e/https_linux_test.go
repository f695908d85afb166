package e2e

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"shoal"
	"shoal/internal/chromium"
	"shoal/internal/testing/browsertest"
	"shoal/internal/testing/need"
	"shoal/internal/testing/tier"
	"shoal/peer"
	"shoal/status"
	"shoal/wasm/web"
)

// The names of site 0 on a secureInternet. .example is reserved (RFC 2606).
const (
	testDomain = "shoal.example"
	testACME   = "https://acme.example:14000/dir"
)

// secureInternet is an internet whose site 0 is public, has testDomain, and runs the ACME server pebble. Its programs
// know these names, and trust only pebble's certificates.
type secureInternet struct {
	*internet
	dir   string // with hosts, root.pem and trusted.pem
	roots *x509.CertPool
}

func newSecureInternet(t *testing.T, homes ...site) *secureInternet {
	t.Helper()
	pebble := need.Program(t, "pebble")
	n := &secureInternet{newInternet(t, append([]site{public}, homes...)...), t.TempDir(), x509.NewCertPool()}
	cert, key := selfSigned(t, "acme.example")
	n.roots.AppendCertsFromPEM(cert)
	n.write("cert.pem", cert)
	n.write("trusted.pem", cert)
	n.write("key.pem", key)
	n.write("hosts", fmt.Appendf(nil, "127.0.0.1 localhost\n%s %s acme.example\n", outerIP(0), testDomain))
	n.write("pebble.json", fmt.Appendf(nil, `{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000",
		"certificate": %q, "privateKey": %q, "httpPort": 80, "tlsPort": 443}}`, n.dir+"/cert.pem", n.dir+"/key.pem"))
	begin(t, n.command(0, "PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0", pebble, "-config", n.dir+"/pebble.json")).
		says(t, "ACME directory available")
	var root string
	for deadline := time.Now().Add(patient); root == ""; <-time.After(50 * time.Millisecond) { // it says so too early
		_, err := n.get(0, testACME)
		if err == nil {
			root, err = n.get(0, "https://acme.example:15000/roots/0")
		}
		if err != nil && time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
	n.roots.AppendCertsFromPEM([]byte(root))
	n.write("root.pem", []byte(root))
	n.write("trusted.pem", append(cert, root...))
	return n
}

func selfSigned(t *testing.T, name string) (cert, key []byte) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err == nil {
		template := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(24 * time.Hour)}
		cert, err = x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	}
	if err == nil {
		key, err = x509.MarshalPKCS8PrivateKey(private)
	}
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
}

func (n *secureInternet) write(name string, data []byte) {
	n.t.Helper()
	if err := os.WriteFile(filepath.Join(n.dir, name), data, 0o600); err != nil {
		n.t.Fatal(err)
	}
}

// command returns a command for site i, as arguments of env. `ip netns exec` gives it mounts of its own. WebKit takes
// its roots only from the system's file.
func (n *secureInternet) command(i int, args ...string) *exec.Cmd {
	const mounts = `mount --bind "$0/hosts" /etc/hosts && system=/etc/ssl/certs/ca-certificates.crt &&
		{ [ ! -e $system ] || mount --bind "$0/trusted.pem" $system; } && exec env "$@"`
	cmd := exec.Command("ip", append([]string{"netns", "exec", n.machines[i], "sh", "-c", mounts, n.dir}, args...)...)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.Contains(strings.ToLower(v), "_proxy=")
	}), "SSL_CERT_FILE="+n.dir+"/trusted.pem", "XDG_CACHE_HOME="+n.caches[i], "XDG_CONFIG_HOME="+n.caches[i])
	return cmd
}

func (n *secureInternet) start(t *testing.T, i int, args ...string) *program {
	t.Helper()
	return begin(t, n.command(i, append([]string{self(t)}, args...)...))
}

// relay starts a relay with testDomain, and returns the value for --relay that it prints.
func (n *secureInternet) relay(t *testing.T) (p *program, address string) {
	t.Helper()
	p = n.start(t, 0, "relay", "--domain", testDomain, "--acme", testACME)
	_, address, _ = strings.Cut(p.says(t, "is ready"), "--relay ")
	return p, address
}

// get fetches an address of site 0 from site i.
func (n *secureInternet) get(i int, address string) (string, error) {
	dial := func(_ context.Context, network, at string) (c net.Conn, err error) {
		_, port, _ := net.SplitHostPort(at)
		err = inNamespace(n.machines[i], func() (err error) {
			c, err = net.Dial(network, net.JoinHostPort(outerIP(0), port))
			return err
		})
		return c, err
	}
	client := http.Client{Timeout: patient, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{RootCAs: n.roots}}}
	answer, err := client.Get(address)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	return string(text), err
}

// printedPage returns the first address for browsers that a program prints, which must be at testDomain.
func printedPage(t *testing.T, p *program) string {
	t.Helper()
	address := strings.TrimPrefix(p.line(t, "or in a browser: "), "or in a browser: ")
	if !strings.HasPrefix(address, "https://"+testDomain+"/") {
		t.Fatalf("the page's address is %s", address)
	}
	return address
}

// A program in another home joins by the relay's https address. The relay keeps only the run that has its token, and
// after a restart it still has that and its certificate.
func TestRelayWithDomain(t *testing.T) {
	parallel(t)
	const steps, about = 6, `<b>Harbor</b> "logs"`
	n, run := newSecureInternet(t, portwise, symmetric), smallRun(steps)
	run.About = about
	file, hash := writeRun(t, run), undisturbed(t, steps)
	relay, at := n.relay(t)
	token, bare, _ := peer.CutCode(at)
	if token == "" || bare != testDomain+":4001" {
		t.Fatalf("the relay's address is %s", at)
	}

	without := n.start(t, 1, "up", file, "--relay", bare, "--public-about")
	if line := without.line(t, "or in a browser: "); strings.Contains(line, testDomain) {
		t.Errorf("a run without the token has an address at the relay: %s", line)
	}
	ends(t, hash, without)

	up := n.start(t, 1, "up", file, "--peers", "2", "--relay", at, "--public-about")
	address := printedPage(t, up)
	page, err := n.get(2, address)
	if err != nil || !strings.Contains(page, `content="&lt;b&gt;Harbor&lt;/b&gt; &#34;logs&#34;"`) {
		t.Errorf("the link's preview: %v\n%s", err, page)
	}
	ends(t, hash, n.start(t, 2, "join", address), up)

	relay.cmd.Process.Signal(os.Interrupt)
	relay.says(t, "1 run kept")
	relay.end(t, patient)
	n.nft(0, "add table inet acme { chain in { type filter hook input priority 0; tcp dport 14000 reject; }; }")
	n.relay(t)
	n.start(t, 2, "join", address).refused(t, "this run is finished")
}

// A public host serves its own run at its domain. Port 443 is all that a joiner needs.
func TestRunWithDomain(t *testing.T) {
	parallel(t)
	const steps = 6
	n, file := newSecureInternet(t, portwise), writeRun(t, smallRun(steps))
	n.nft(1, "insert rule inet home forward iifname lan th dport != 443 drop")
	n.start(t, 0, "up", file, "--domain", "other.example", "--acme", testACME).
		refused(t, "check that the name points to this host")
	up := n.start(t, 0, "up", file, "--peers", "2", "--domain", testDomain, "--acme", testACME)
	ends(t, undisturbed(t, steps), n.start(t, 1, "join", printedPage(t, up)), up)
}

// browser starts a browser at site i, and returns a function that passes commands to scripts/pagetest/visit.mjs.
func (n *secureInternet) browser(t *testing.T, i int, engine, path string) (p *program, do func(commands ...string)) {
	t.Helper()
	script, _ := filepath.Abs("../../../scripts/pagetest/visit.mjs")
	if _, err := os.Stat(filepath.Join(filepath.Dir(script), "node_modules", "playwright-core")); err != nil {
		need.Skip(t, "playwright", err)
	}
	home := t.TempDir()
	store := filepath.Join(home, ".pki", "nssdb")
	os.MkdirAll(store, 0o700) // certutil fails without it
	trust := exec.Command(need.Program(t, "certutil"), "-A", "-d", "sql:"+store, "-n", "pebble", "-t", "C,,",
		"-i", n.dir+"/root.pem")
	if out, err := trust.CombinedOutput(); err != nil {
		t.Fatalf("certutil: %v: %s", err, out)
	}
	cmd := n.command(i, "HOME="+home, browsertest.NeedNode(t), script, engine, path)
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	p = begin(t, cmd)
	t.Cleanup(func() { // the script closes the browser, which killing it would not
		in.Close()
		p.end(t, patient)
	})
	return p, func(commands ...string) { fmt.Fprintln(in, strings.Join(commands, "\n")) }
}

// Each engine joins a run in one home from another, by the relay's https address, and saves the model. When the run's
// only daemon is gone, that address still shows the result.
func TestBrowsersAtRelay(t *testing.T) {
	tier.NeedLong(t)
	if !web.Built() {
		need.Skip(t, "page", "the browser's peer is not embedded")
	}
	const steps, about = 20, "<b>Harbor</b> logs"
	n, run := newSecureInternet(t, portwise, portwise), smallRun(steps)
	run.About, run.Mesh.Timing = about, "wan"
	_, at := n.relay(t)
	hash := undisturbed(t, steps)
	for _, engine := range []string{"chromium", "firefox", "webkit"} {
		t.Run(engine, func(t *testing.T) {
			tab, do := n.browser(t, 2, engine, needEngine(t, engine))
			dir := t.TempDir()
			up := n.start(t, 1, "up", writeRun(t, run), "--peers", "2", "--relay", at, "--report", dir,
				"--cores", "1", "--memory", "256MiB", "--out", dir+"/tuned")
			address := printedPage(t, up)
			do("open "+address, "await "+about, "join", "await "+hash[:16], "save "+dir+"/saved.zip")
			tab.line(t, "has "+hash[:16])
			tab.line(t, "saved")
			ends(t, hash, up)
			if engine == "chromium" {
				saved, _ := os.ReadFile(dir + "/saved.zip")
				if weights, err := os.ReadFile(dir + "/tuned/model.safetensors"); err != nil || !bytes.Contains(saved, weights) {
					t.Errorf("the %d bytes that were saved lack the weights: %v", len(saved), err)
				}
			}
			p := readReport(t, dir).Peers[1]
			t.Logf("%s computed %d samples with %s; state hash %s", engine, p.Samples, p.Backend, hash)
			if p.Kind != "browser" || p.Samples == 0 {
				t.Errorf("the tab: %+v", p)
			}
			do("open "+address, "await "+hash[:12])
			tab.line(t, "has "+hash[:12])
		})
	}
}

// A volunteer's tab computes for a site in a home. It waits through a pause, and comes back without a click.
func TestVolunteerAtRelay(t *testing.T) {
	tier.NeedLong(t)
	if !web.Built() {
		need.Skip(t, "page", "the browser's peer is not embedded")
	}
	n, run := newSecureInternet(t, portwise, symmetric), smallRun(1_000_000)
	run.SetIslands(16)
	run.Mesh.Timing, run.Trust.Volunteers = "wan", "unchecked"
	run.Train.Batch, run.Train.Inner = 64, 5
	_, at := n.relay(t)
	tab, do := n.browser(t, 2, "chromium", needEngine(t, "chromium"))
	args := []string{"up", writeRun(t, run), "--relay", at, "--checkpoint", t.TempDir(), "--cores", "1", "--slow=10"}
	const label = "for volunteers' browsers: "
	up := n.start(t, 1, args...)
	printed := up.line(t, label+"https://"+testDomain)
	do("open "+strings.TrimPrefix(printed, label), "join", "await Computing", "await Run paused", "await Computing")
	tab.line(t, "has Computing")
	up.cmd.Process.Signal(os.Interrupt)
	up.end(t, patient)
	tab.line(t, "has Run paused")
	up = n.start(t, 1, append(args, "--resume")...)
	up.line(t, printed)
	tab.line(t, "has Computing")
	up.until(t, "the tab has computed an island", func(s *shoal.Status) bool {
		return slices.ContainsFunc(s.Islands.Devices, func(d status.Device) bool {
			return d.Kind == "browser" && d.Role == "volunteer" && d.Here && d.Islands > 0
		})
	})
}

// needEngine returns the program that visit.mjs starts for an engine.
func needEngine(t *testing.T, engine string) string {
	t.Helper()
	switch engine {
	case "chromium":
		browsertest.NeedChromium(t)
		path, _ := chromium.Find()
		return path
	case "webkit":
		need.Program(t, "Xvfb")
		return need.Program(t, "WebKitWebDriver")
	}
	for _, name := range []string{os.Getenv("FIREFOX"), "firefox-esr"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return need.Program(t, "firefox")
}
