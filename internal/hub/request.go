//go:build !js

package hub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"time"

	"shoal/internal/version"
)

const (
	tries        = 5 // in a row without progress
	longestPause = 5 * time.Minute
	maxRedirects = 10
)

// passing is a failure that another try may not have.
type passing struct {
	error
	wait       time.Duration // as the hub has asked; may be 0
	progressed bool          // some bytes have arrived
}

// retry calls f until it succeeds, fails for good, or has got no further several times.
func (c *Client) retry(ctx context.Context, f func() error) error {
	for failed := 0; ; failed++ {
		err := f()
		p, again := errors.AsType[*passing](err)
		if again && p.progressed {
			failed = 0
		}
		if !again || failed == tries-1 || p.wait > longestPause {
			return err
		}
		if p.wait > 5*time.Second {
			c.Notice(fmt.Sprintf("the hub limits its requests, and asks for a pause of %v", p.wait))
		}
		if err := wait(ctx, cmp.Or(p.wait, c.pause<<failed)); err != nil {
			return err
		}
	}
}

func wait(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

// request calls use with a good answer, whose body begins at byte from if its status is 206. A HEAD request ends at the
// answer that describes a stored file, even if that is a redirect.
func (s *Snapshot) request(ctx context.Context, method, address string, from int64,
	use func(*http.Response) error) error {
	hub, err := url.Parse(s.c.endpoint)
	if err != nil || hub.Host == "" || hub.Scheme != "https" && hub.Scheme != "http" {
		return errors.New("HF_ENDPOINT is not an address such as https://huggingface.co: correct or unset it")
	}
	watched, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(s.c.silence, func() { cancel(fmt.Errorf("nothing came for %v", s.c.silence)) })
	defer silence.Stop()
	cut := func(err error) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if u, ok := errors.AsType[*url.Error](err); ok { // a signed address is long, and as good as a token
			err = u.Err
		}
		return &passing{error: fmt.Errorf("the connection to %s failed (%w): check the network, and try again",
			hub.Host, cmp.Or(context.Cause(watched), err))}
	}
	req, err := http.NewRequestWithContext(watched, method, s.c.endpoint+address, nil)
	if err != nil {
		return err
	}
	req.Header.Set("User-Agent", "shoal/"+version.Version)
	req.Header.Set("Accept-Encoding", "identity") // sizes and ranges count the file's own bytes
	if from > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", from))
	}
	client := http.Client{Transport: withToken{hub, s.c.token}, CheckRedirect: func(next *http.Request,
		before []*http.Request) error {
		if method == http.MethodHead && next.Response.Header.Get(linkedSize) != "" {
			return http.ErrUseLastResponse
		}
		if len(before) > maxRedirects {
			return errors.New("too many redirects")
		}
		return nil
	}}
	r, err := client.Do(req)
	if err != nil {
		return cut(err)
	}
	defer r.Body.Close()
	if r.StatusCode >= http.StatusBadRequest {
		return s.refusal(r, hub)
	}
	r.Body = body{r.Body, func() { silence.Reset(s.c.silence) }, cut}
	return use(r)
}

// withToken adds the token to the hub's own requests. http.Client would also pass it on to subdomains and other ports.
type withToken struct {
	hub   *url.URL
	token string
}

func sameServer(a, b *url.URL) bool { return a.Scheme == b.Scheme && a.Host == b.Host }

func (t withToken) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.token != "" && sameServer(r.URL, t.hub) {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+t.token)
	}
	return http.DefaultTransport.RoundTrip(r)
}

// body tells the failures of the network from those of its reader.
type body struct {
	io.ReadCloser
	heard func()
	cut   func(error) error
}

func (b body) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.heard(); err != nil && err != io.EOF {
		err = b.cut(err)
	}
	return n, err
}

// limitEnds finds the seconds in a header such as `RateLimit: "api";r=0;t=55`.
var limitEnds = regexp.MustCompile(`;\s*t=(\d+)`)

// refusal returns the cure for an answer with an error's status.
func (s *Snapshot) refusal(r *http.Response, hub *url.URL) error {
	token := "set HF_TOKEN to a token that may read it"
	if s.c.token != "" {
		token = "check that your token (HF_TOKEN) is valid and may read it"
	}
	switch code, status := r.Header.Get("X-Error-Code"), r.StatusCode; {
	case status == http.StatusTooManyRequests:
		seconds := r.Header.Get("Retry-After")
		if at := limitEnds.FindStringSubmatch(r.Header.Get("RateLimit")); seconds == "" && at != nil {
			seconds = at[1]
		}
		n, _ := strconv.ParseUint(seconds, 10, 31) // a date counts as no advice
		return &passing{wait: time.Duration(n) * time.Second,
			error: fmt.Errorf("%s limits its requests: try again later; HF_TOKEN raises the limit", hub.Host)}
	case status >= http.StatusInternalServerError, status == http.StatusRequestTimeout, !sameServer(r.Request.URL, hub):
		return &passing{error: fmt.Errorf("%.100s answers with status %d: try again later", r.Request.URL.Host, status)}
	case code == "GatedRepo":
		return fmt.Errorf("the model is gated: accept its terms at %s/%s, and %s", hub.Redacted(), s.repo, token)
	case code == "RevisionNotFound":
		return fmt.Errorf("the model has no revision %s: write a branch, a tag or a whole commit hash", s.revision)
	case status == http.StatusUnauthorized, status == http.StatusForbidden, status == http.StatusNotFound:
		return fmt.Errorf("there is no such folder, and %s shows no such model: check the spelling; if it is private, %s",
			hub.Host, token)
	default:
		return fmt.Errorf("%s answers with status %d: check HF_ENDPOINT and your proxy", hub.Host, status)
	}
}
