package cli

import (
	"strings"
	"testing"

	"rsc.io/qr"

	"shoal/peer"
	"shoal/runfile"
)

// Even the longest address for a phone is short enough to type, and its QR code fits a terminal.
func TestAddressForPhone(t *testing.T) {
	page, remote := forPhone([]string{"http://localhost:65535/", "http://[fd00::1]:65535/",
		"http://192.168.178.100:65535/"})
	address := page + "#" + peer.Link{Secret: peer.NewSecret()}.Code()
	t.Logf("%s: %d characters", address, len(address))
	if !remote || len(address) > 60 || !strings.Contains(page, "192.") {
		t.Error("want the IPv4 address, in at most 60 characters")
	}
	if _, remote := forPhone([]string{"http://127.0.0.1:4780/"}); remote {
		t.Error("a phone can't open a loopback address")
	}
	want, err := qr.Encode(address, qr.L)
	lines := qrLines(address)
	if err != nil || len(lines) > 20 {
		t.Fatalf("%d lines, %v", len(lines), err)
	}
	for y := range want.Size {
		row := []rune(strings.TrimPrefix(lines[(y+2)/2], "\x1b[30;107m"))
		for x := range want.Size {
			if dark := strings.ContainsRune([]string{"▀█", "▄█"}[y%2], row[x+2]); dark != want.Black(x, y) {
				t.Fatalf("module %d, %d is wrong", x, y)
			}
		}
	}
}

func TestChecksInWords(t *testing.T) {
	for value, want := range map[string]string{"twice": "each of", "unchecked": "not checked", "0.07": "7% of"} {
		if got := checks(runfile.Trust{Volunteers: value}); !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q in it", value, got, want)
		}
	}
}
