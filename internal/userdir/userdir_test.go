package userdir

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the table in docs/reference/files.md")

func TestManualListsEveryPlace(t *testing.T) {
	const page, head = "../../docs/reference/files.md", "| folder | place | what |\n| --- | --- | --- |\n"
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	source, want := read("userdir.go"), ""
	places := regexp.MustCompile(`((?:\t// .*\n)+)\t\w+ = Place\{Name: "(.*)"(, config: true)?\}`).
		FindAllStringSubmatch(source, -1)
	if all := strings.Count(source, "Place{"); len(places) != all {
		t.Fatalf("%d of %d places have a comment", len(places), all)
	}
	for _, p := range places {
		folder := "cache"
		if p[3] != "" {
			folder = "configuration"
		}
		want += fmt.Sprintf("| %s | `shoal/%s` |%s |\n", folder, p[2],
			strings.NewReplacer("\t//", "", "\n", "").Replace(p[1]))
	}
	before, rest, _ := strings.Cut(read(page), head)
	got, after, _ := strings.Cut(rest, "\n\n")
	if *update {
		if err := os.WriteFile(page, []byte(before+head+want+"\n"+after), 0o666); err != nil {
			t.Fatal(err)
		}
	} else if got+"\n" != want {
		t.Errorf("%s is out of date: run `go test ./internal/userdir -update`", page)
	}
}
