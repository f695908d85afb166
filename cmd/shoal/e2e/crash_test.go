//go:build unix

package e2e

import (
	"os"
	"strings"
	"testing"

	"shoal/internal/testing/tier"
)

// The owner is killed before the first checkpoint, and two friends train on. The same command finds them again.
func TestOwnerReturnsAfterACrash(t *testing.T) {
	tier.NeedLong(t)
	t.Parallel()
	mine, train := newLaptop(t), []string{"train", "notes.txt", "--steps=5000", "--peers=3"}
	saveAs(t, mine.dir, "notes.txt", strings.Repeat("High tide at noon.\n", 3000))
	all := withFriends(t, []laptop{mine, newLaptop(t), newLaptop(t)}, mine.start(t, append(train, "--about=Tdies")...))
	all[0].line(t, "step 1/")
	mine.start(t, train...).refused(t, "is going on already")
	all[0].cmd.Process.Kill()
	all[1].says(t, "2 peers now")
	again := mine.start(t, append(train[:3], "--about=Tides")...)
	again.says(t, "joining the other")
	all[1].says(t, "3 peers now")
	if run, _ := os.ReadFile(mine.dir + "/notes.yaml"); !strings.Contains(string(run), "Tides") {
		t.Errorf("the run file has the old words:\n%s", run)
	}
}

func TestMistypedInvitations(t *testing.T) {
	wantRefusal(t, "--preview: stat photo.png", "train", "notes.txt", "--preview", "photo.png")
	if _, _, stderr := command(t, "join", "127.0.0.1:1/#abc"); !strings.Contains(stderr, "must end with # and a code") {
		t.Errorf("an address without its scheme: %s", stderr)
	}
}
