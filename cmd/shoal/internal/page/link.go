//go:build !js

package page

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"
)

const (
	askTime   = 10 * time.Second
	maxAnswer = 4 << 20 // bytes
)

// ErrNoRun is wrapped by Link if the page may be there later.
var ErrNoRun = errors.New("shows no run")

var errFinished = errors.New("this run is finished: open the address in a browser to see the result")

// Link asks the server of the page at address for the link that belongs to a code.
func Link(ctx context.Context, address *url.URL, code string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	at := address.ResolveReference(&url.URL{Path: "run.json"})
	at.Fragment = ""
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, at.String(), nil)
	if err != nil {
		return "", err
	}
	r.Header.Set("Authorization", Authorization(code))
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", fmt.Errorf("the page at %s %w, since it doesn't answer: is the run over, or in another network? (%w)",
			address.Host, ErrNoRun, errors.Unwrap(err))
	}
	defer answer.Body.Close()
	var got struct {
		Link   string
		Ended  string
		Sealed *sealed // from a relay
	}
	err = json.NewDecoder(io.LimitReader(answer.Body, maxAnswer)).Decode(&got)
	if got.Sealed != nil {
		if got.Link, err = got.Sealed.link(code); err != nil {
			return "", err
		}
	}
	switch {
	case answer.StatusCode == http.StatusUnauthorized:
		return "", fmt.Errorf("the page at %s doesn't know this code: it is mistyped, or for another run", address.Host)
	case err != nil || answer.StatusCode != http.StatusOK:
		return "", fmt.Errorf("the page at %s %w (%s)", address.Host, ErrNoRun, answer.Status)
	case got.Ended == "finished":
		return "", errFinished
	case got.Link == "":
		return "", errors.New("this address is for watching only: open it in a browser, or ask for a member's link")
	}
	return got.Link, nil
}
