package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A token is the same however an editor has saved it.
func TestTokenFile(t *testing.T) {
	const token = "0123456789abcdef0123456789abcdef"
	utf16 := "\xff\xfe" + strings.Join(strings.Split(token, ""), "\x00") + "\x00"
	for _, text := range []string{token, " " + token + "\r\n", "\ufeff" + token, utf16} {
		c := clusterFlags{tokenFile: filepath.Join(t.TempDir(), "token")}
		if err := os.WriteFile(c.tokenFile, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := c.token(); got != token || err != nil {
			t.Errorf("%q was read as %q, %v", text, got, err)
		}
	}
}
