//go:build !js

package browsertest

import (
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
)

// A page can log and return a result. The headers decide whether it is cross-origin isolated.
func TestPage(t *testing.T) {
	if testing.Short() {
		t.Skip("starts Chromium")
	}
	page := `<!doctype html><title>t</title><script type="module">
	const say = m => fetch("/said", {method: "POST", body: JSON.stringify(m)});
	await say({log: navigator.userAgent});
	await say({done: {isolated: crossOriginIsolated, secure: isSecureContext, cores: navigator.hardwareConcurrency}});
	</script>`
	files := fstest.MapFS{"test.html": {Data: []byte(page)}}
	for _, c := range []struct {
		plain bool
		want  string
	}{{false, `"isolated":true,"secure":true`}, {true, `"isolated":false,"secure":true`}} {
		got := string(Page{Files: map[string]fs.FS{"/": files}, Path: "/test.html", Plain: c.plain}.Run(t))
		if !strings.Contains(got, c.want) {
			t.Errorf("plain %v: %s", c.plain, got)
		}
	}
}
