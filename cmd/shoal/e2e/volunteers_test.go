//go:build unix

package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"shoal"
	"shoal/cmd/shoal/internal/page"
	"shoal/peer"
	"shoal/runfile"
)

// upOnIslands starts a run that waits for a second device. It returns the members' link and the whole invitation.
func upOnIslands(t *testing.T, volunteers string) (member peer.Link, pageURL, invitation string) {
	t.Helper()
	r, err := runfile.Parse([]byte("model: {type: vit, dim: 16, depth: 1, heads: 2}\n" +
		"data: {source: digits, samples: 200, eval: 10}\ntrain: {steps: 100, batch: 16, islands: 2, inner: 5}\n" +
		"trust: {volunteers: " + volunteers + "}\n"))
	if err != nil {
		t.Fatal(err)
	}
	up := startProgram(t, "up", writeRun(t, &r), "--peers", "2", "--listen", "127.0.0.1:0", "--page", "127.0.0.1:0")
	member, err = peer.ParseLink(up.line(t, "shoal:"))
	if err != nil {
		t.Fatal(err)
	}
	up.find(t, "ends the invitation", func(line string) bool {
		invitation += line + "\n"
		if address, ok := strings.CutPrefix(line, "or in a browser: "); ok {
			pageURL, _, _ = strings.Cut(address, "#")
		}
		return strings.HasSuffix(line, " s") // the wait for the second device, which begins after the page is ready
	})
	return member, pageURL, invitation
}

func askPage(t *testing.T, url, authorization string) (code int, body string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), "GET", url, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", authorization)
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer.StatusCode, string(text)
}

func TestPageGivesVolunteersOnlyTheirLink(t *testing.T) {
	member, pageURL, invitation := upOnIslands(t, "twice")
	volunteer, watcher := member.For(peer.Volunteer), member.For(peer.Watcher)
	for _, want := range []string{"shoal join " + volunteer.String() + "\n", pageURL + "#" + volunteer.Code() + "\n",
		"have no vote; each of their islands is computed twice\n"} {
		if !strings.Contains(invitation, want) {
			t.Errorf("no %q in\n%s", want, invitation)
		}
	}
	for _, asker := range []peer.Link{member, volunteer, watcher} {
		for _, secret := range []string{asker.Secret, asker.Code()} {
			code, body := askPage(t, pageURL+"run.json", page.Authorization(secret))
			var about shoal.About
			if err := json.Unmarshal([]byte(body), &about); err != nil || code != http.StatusOK {
				t.Fatalf("a %v gets %d, %s (%v)", asker.Role, code, body, err)
			}
			got, _ := peer.ParseLink(about.Link)
			if asker.Role == peer.Watcher && about.Link != "" ||
				asker.Role != peer.Watcher && (got.Role != asker.Role || got.Secret != asker.Secret) {
				t.Errorf("a %v gets the link %+v", asker.Role, got)
			}
			rest := strings.Replace(body, about.Link, "", 1)
			for _, hidden := range []string{"shoal:", member.Secret, member.Code(), volunteer.Secret, volunteer.Code()} {
				if strings.Contains(rest, hidden) {
					t.Errorf("a %v finds %q in %s", asker.Role, hidden, rest)
				}
			}
		}
	}
}

func TestNoInvitationWithoutVolunteers(t *testing.T) {
	member, pageURL, invitation := upOnIslands(t, runfile.NoVolunteers)
	if strings.Contains(invitation, "volunteer") {
		t.Errorf("the run takes no volunteers, but says\n%s", invitation)
	}
	guest := page.Authorization(member.For(peer.Volunteer).Code())
	if code, body := askPage(t, pageURL+"run.json", guest); code != http.StatusUnauthorized {
		t.Errorf("a volunteer gets %d, %s", code, body)
	}
}

// A friend who comes late sees the result and can save the model, for as long as the owner tries it.
func TestPageStaysDuringTheChat(t *testing.T) {
	parallel(t)
	cmd := exec.Command(self(t), "train", "notes.txt", "--steps=2", "--page=127.0.0.1:0")
	cmd.Dir = t.TempDir()
	saveAs(t, cmd.Dir, "notes.txt", strings.Repeat("High tide at noon.\n", 3000))
	typing, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	p := begin(t, cmd)
	at := regexp.MustCompile(`(http://\S+)#([\w-]+)`).FindStringSubmatch(p.says(t, "http://"))
	p.line(t, "state hash")
	fmt.Fprintln(typing, "The ferry")
	p.says(t, "The ferry")
	_, body := askPage(t, at[1]+"run.json", page.Authorization(at[2]))
	if !strings.Contains(body, `"ended":"finished"`) || !strings.Contains(body, `"model":{`) {
		t.Errorf("run.json is %s", body)
	}
	startProgram(t, "join", at[0], "--wait=12h").refused(t, "this run is finished")
}
